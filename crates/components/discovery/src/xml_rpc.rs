//! XML-RPC encoding and decoding (<http://xmlrpc.com/spec.md>), with values represented as JSON.

use serde_json::{Map, Value};

use net::xml::{self, Node};

/// Encodes a method call.
pub fn encode_call(method: &str, arguments: &[Value]) -> String {
    let mut text = format!("<?xml version=\"1.0\"?><methodCall><methodName>{method}</methodName><params>");
    for argument in arguments {
        text.push_str("<param>");
        write_value(argument, &mut text);
        text.push_str("</param>");
    }
    text + "</params></methodCall>"
}

fn write_value(value: &Value, out: &mut String) {
    out.push_str("<value>");
    match value {
        Value::Array(items) => {
            out.push_str("<array><data>");
            items.iter().for_each(|item| write_value(item, out));
            out.push_str("</data></array>");
        }
        Value::Number(number) => out.push_str(&format!("<int>{number}</int>")),
        Value::String(text) => {
            let text = html_escape::encode_text(text);
            out.push_str(&format!("<string>{text}</string>"));
        }
        other => out.push_str(&format!("<string>{other}</string>")),
    }
    out.push_str("</value>");
}

/// Decodes the return value of a call.
///
/// # Errors
/// Fails if the server returned a fault or the response is malformed.
pub fn decode_response(text: &str) -> Result<Value, String> {
    let document = xml::parse(text)?;
    let root = document.root_element();
    if let Some(fault) = xml::child(root, "fault/value") {
        return Err(read_value(fault)["faultString"]
            .as_str()
            .unwrap_or("the server rejected the call")
            .to_owned());
    }
    xml::child(root, "params/param/value")
        .map(read_value)
        .ok_or_else(|| "the response has no value".to_owned())
}

fn read_value(value: Node<'_>) -> Value {
    let Some(typed) = value.children().find(Node::is_element) else {
        return value.text().unwrap_or_default().into();
    };
    let text = typed.text().unwrap_or_default();
    match typed.tag_name().name() {
        "int" | "i4" | "i8" => text.trim().parse::<i64>().map_or(Value::Null, Value::from),
        "double" => text.trim().parse::<f64>().map_or(Value::Null, Value::from),
        "boolean" => (text.trim() == "1").into(),
        "array" => {
            let items = xml::child(typed, "data").into_iter().flat_map(|data| xml::children(data, "value"));
            items.map(read_value).collect()
        }
        "struct" => {
            let members = xml::children(typed, "member");
            let member = |member| {
                let value = xml::child(member, "value").map_or(Value::Null, read_value);
                (xml::text_at(member, "name").to_owned(), value)
            };
            Value::Object(members.map(member).collect::<Map<_, _>>())
        }
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn encodes_call_and_decodes_fault() {
        assert_eq!(
            encode_call("m", &[json!("a<&"), json!([1])]),
            "<?xml version=\"1.0\"?><methodCall><methodName>m</methodName><params><param><value><string>a&lt;&amp;</string></value></param>\
             <param><value><array><data><value><int>1</int></value></data></array></value></param></params></methodCall>"
        );
        let fault = "<methodResponse><fault><value><struct><member><name>faultString</name><value>no such user</value></member></struct></value></fault></methodResponse>";
        assert_eq!(decode_response(fault).unwrap_err(), "no such user");
    }
}
