//! `urlParse` and `urlJoin`.

use go_compat::url::{Encoded, Url, Userinfo};

use super::Parameter::{Any, Typed};
use super::{Arguments, Function, Outcome, dictionary, display, exec_error, string, text};

pub(super) const FUNCTIONS: &[Function] = &[(&["urlParse"], &[Typed], parse), (&["urlJoin"], &[Any], join)];

fn parse(a: &Arguments<'_>) -> Outcome {
    let input = a.text(0);
    let url = Url::parse(&input).map_err(|_| exec_error("unable to parse url"))?;

    let fields = [
        ("scheme", url.scheme.to_string()),
        ("userinfo", url.user.as_ref().map(Userinfo::to_string).unwrap_or_default()),
        ("host", url.host.to_string()),
        ("hostname", url.hostname().to_owned()),
        ("path", url.path.decode().into_owned()),
        ("query", url.query.unwrap_or_default().to_owned()),
        ("opaque", url.opaque.to_owned()),
        ("fragment", url.fragment.decode().into_owned()),
    ];
    dictionary(fields.map(|(name, value)| (name, string(value))))
}

fn join(a: &Arguments<'_>) -> Outcome {
    let fields = a.dictionary(0)?;
    let [scheme, userinfo, host, path, query, opaque, fragment] =
        ["scheme", "userinfo", "host", "path", "query", "opaque", "fragment"]
            .map(|name| fields.get(name).map(display).unwrap_or_default());
    let user = (!userinfo.is_empty()).then(|| Userinfo::parse(&userinfo)).transpose();

    let url = Url {
        scheme: scheme.into(),
        opaque: &opaque,
        user: user.map_err(|_| exec_error("unable to parse userinfo"))?,
        host: host.into(),
        omits_host: false,
        path: Encoded::path(&path),
        query: (!query.is_empty()).then_some(&query),
        fragment: Encoded::fragment(&fragment),
    };
    text(url.to_string())
}
