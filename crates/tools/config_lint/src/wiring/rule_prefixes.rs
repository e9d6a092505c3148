//! Warns about two components that sync rules to one tenant under colliding prefixes. Each deletes the
//! groups under its prefix that it does not manage.

use syntax::Diagnostic;
use syntax::ast::Body;

use super::{Component, Module};

/// The names and defaults of a component that syncs rules.
struct Ruler {
    component: &'static str,
    prefix_argument: &'static str,
    separator_argument: &'static str,
    default_separator: &'static str,
}

const RULERS: [Ruler; 2] = [
    Ruler {
        component: "mimir.rules.kubernetes",
        prefix_argument: "mimir_namespace_prefix",
        separator_argument: "mimir_namespace_separator",
        default_separator: "/",
    },
    Ruler {
        component: "loki.rules.kubernetes",
        prefix_argument: "loki_namespace_prefix",
        separator_argument: "loki_namespace_separator",
        default_separator: "-",
    },
];

const DEFAULT_PREFIX: &str = "alloy";

/// The arguments from which a gateway may derive the tenant, with their blocks.
const CREDENTIALS: [(&str, &str); 4] = [
    ("basic_auth", "username"),
    ("authorization", "credentials"),
    ("authorization", "credentials_file"),
    ("oauth2", "client_id"),
];

/// The number of components of one kind that are compared, which keeps the lint linear.
const MAX_COMPONENTS: usize = 256;

pub(super) fn lint(module: &Module<'_>, warnings: &mut Vec<Diagnostic>) {
    for ruler in &RULERS {
        let components = module.components.iter().filter(|component| component.name == ruler.component);
        let syncs: Vec<_> =
            components.take(MAX_COMPONENTS).map(|found| RuleSync::new(ruler, found)).collect();

        for (index, sync) in syncs.iter().enumerate() {
            let Some(other) = syncs[..index].iter().find(|other| sync.collides_with(other)) else { continue };

            let message = format!(
                "{} and {} sync to the same tenant with colliding namespace prefixes, so one deletes the \
                 rules of the other",
                other.component.id, sync.component.id
            );
            let help = format!(
                "give each its own `{}`, which does not start with the other one followed by the separator",
                ruler.prefix_argument
            );
            warnings.push(sync.component.warning(message, &help));
        }
    }
}

/// The value of an argument, as far as the syntax shows it. Equal expressions have equal values.
#[derive(PartialEq, Eq)]
enum Argument {
    Text(String),
    Expression(String),
}

impl Argument {
    fn read(body: &Body, name: &str, default: &str) -> Self {
        let Some(attribute) = body.attribute(name) else { return Self::Text(default.to_owned()) };
        let expression = || Self::Expression(syntax::expression_text(&attribute.value));

        attribute.value.string_literal().map_or_else(expression, Self::Text)
    }
}

/// Where a component writes its rules.
struct RuleSync<'a> {
    ruler: &'a Ruler,
    component: &'a Component<'a>,
    tenant: Vec<Argument>,
    prefix: Argument,
    separator: Argument,
}

impl<'a> RuleSync<'a> {
    fn new(ruler: &'a Ruler, component: &'a Component<'a>) -> Self {
        let body = component.body();

        Self {
            ruler,
            component,
            tenant: tenant(body),
            prefix: Argument::read(body, ruler.prefix_argument, DEFAULT_PREFIX),
            separator: Argument::read(body, ruler.separator_argument, ruler.default_separator),
        }
    }

    fn collides_with(&self, other: &Self) -> bool {
        self.tenant == other.tenant && (self.manages_rules_of(other) || other.manages_rules_of(self))
    }

    /// Whether this component takes the namespaces of `other` for its own. Besides its separator, it accepts
    /// the default one.
    fn manages_rules_of(&self, other: &Self) -> bool {
        let (Argument::Text(separator), Argument::Text(other_separator)) =
            (&self.separator, &other.separator)
        else {
            return self.prefix == other.prefix && self.separator == other.separator;
        };

        let after_prefix = match (&self.prefix, &other.prefix) {
            (Argument::Text(own), Argument::Text(longer)) => longer.strip_prefix(own.as_str()),
            (own, same) => (own == same).then_some(""),
        };
        after_prefix.is_some_and(|rest| {
            let rest = format!("{rest}{other_separator}");
            rest.starts_with(separator.as_str()) || rest.starts_with(self.ruler.default_separator)
        })
    }
}

/// Returns the arguments that select the ruler and the tenant.
fn tenant(body: &Body) -> Vec<Argument> {
    let address = match Argument::read(body, "address", "") {
        Argument::Text(url) => Argument::Text(url.trim_start_matches("http://").trim_end_matches('/').into()),
        expression @ Argument::Expression(_) => expression,
    };

    let mut tenant = vec![address, Argument::read(body, "tenant_id", "")];
    if body.attribute("tenant_id").is_some() {
        return tenant;
    }

    tenant.extend(
        ["http_headers", "bearer_token", "bearer_token_file"].map(|name| Argument::read(body, name, "")),
    );
    for (block, name) in CREDENTIALS {
        let block = body.blocks().find(|found| found.full_name() == block);
        tenant.extend(block.map(|block| Argument::read(&block.body, name, "")));
    }
    tenant
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_colliding_prefixes_of_one_tenant_are_reported() {
        for (product, first, second, expected) in [
            ("mimir", "", "", 1),
            ("mimir", "", "PREFIX = \"alloy\"", 1),
            ("mimir", "PREFIX = sys.env(\"A\")", "PREFIX = sys.env(\"A\")", 1),
            ("mimir", "PREFIX = sys.env(\"A\")", "PREFIX = sys.env(\"B\")", 0),
            ("mimir", "PREFIX = \"prod\"", "PREFIX = \"prod-eu\"", 0),
            ("loki", "PREFIX = \"prod\"", "PREFIX = \"prod-eu\"", 1),
            ("loki", "PREFIX = \"prod-eu\"", "PREFIX = \"prod\"", 1),
            ("loki", "PREFIX = \"prod\"", "PREFIX = \"production\"", 0),
            ("mimir", "", "SEPARATOR = \"_\"", 1),
            ("mimir", "SEPARATOR = \"+\"", "SEPARATOR = \"_\"", 0),
            ("mimir", "tenant_id = \"a\"", "tenant_id = \"b\"", 0),
            ("mimir", "basic_auth { username = \"1\" }", "basic_auth { username = \"2\" }", 0),
        ] {
            let text = format!(
                "{product}.rules.kubernetes \"a\" {{\naddress = \"http://ruler/\"\n{first}\n}}\n\
                 {product}.rules.kubernetes \"b\" {{\naddress = \"ruler\"\n{second}\n}}\n"
            );
            let text = text.replace("PREFIX", &format!("{product}_namespace_prefix"));
            let text = text.replace("SEPARATOR", &format!("{product}_namespace_separator"));
            let (file, _) = syntax::parse("f", &text);

            let mut warnings = Vec::new();
            lint(&Module::new(&file.body.blocks().collect::<Vec<_>>()), &mut warnings);
            assert_eq!(warnings.len(), expected, "{text}");
        }
    }
}
