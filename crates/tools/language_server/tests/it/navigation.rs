//! Tests hover and go to definition.

use crate::client::{COMPONENTS, Client, range};

fn hover(marked: &str) -> String {
    let hover = Client::start().request_at("hover", &format!("{marked}\n{COMPONENTS}"));
    hover["contents"]["value"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn hover_documents_components_arguments_and_exports() {
    for (marked, expected) in [
        ("discovery.re‸label \"a\" { }", "- `output`: `list(map(string))`"),
        ("prometheus.scrape \"a\" {\n\tscrape_‸interval = 15s\n}", "`duration = \"1m0s\"`"),
        ("loki.write \"a\" { endpoint { u‸rl = \"\" } }", "required"),
        ("logging { write_to = [loki.write.main.rec‸eiver] }", "`LogsReceiver`"),
        ("logging { write_to = [loki.wr‸ite.main.receiver] }", "**`loki.write`**"),
    ] {
        let text = hover(marked);
        assert!(text.contains(expected), "{marked}: {text}");
    }
}

#[test]
fn hover_never_shows_a_value() {
    assert_eq!(hover("prometheus.scrape \"a\" { bearer_token = \"hun‸ter2\" }"), "");
}

#[test]
fn definition_follows_the_scopes_of_modules() {
    let text = "loki.echo \"e\" { }\n\
                declare \"m\" {\n\
                argument \"to\" { }\n\
                loki.echo \"e\" { }\n\
                export \"in\" { value = [loki.echo.①e.receiver, argument.②to.value] }\n\
                }\n\
                ③m \"a\" { ④to = loki.echo.⑤e.receiver }\n\
                logging { write_to = m.a.⑥in }";
    let marks = ['①', '②', '③', '④', '⑤', '⑥'];
    let expected = [(3, 13), (2, 13), (1, 11), (2, 13), (0, 13), (4, 11)];

    let mut client = Client::start();
    for (mark, (line, end)) in marks.into_iter().zip(expected) {
        let marked = text.replace(mark, "‸").replace(marks, "");
        assert_eq!(client.request_at("definition", &marked)["range"], range(line, 0, end), "{mark}");
    }
}
