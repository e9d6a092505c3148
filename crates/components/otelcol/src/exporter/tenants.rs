//! The `tenant` block of the OTLP exporters, which takes the tenant from an attribute of each resource.

use delivery::is_valid_tenant;
use otlp::{Level, Telemetry};
use sink::{TENANT_HEADER, TenantRouting};

use super::Target;
use super::resource_groups::group_by_attribute;
use crate::auth::Client;

/// Checks that the client leaves the tenant's header to the block.
pub(super) fn check(routing: Option<&TenantRouting>, auth: &Client) -> Result<(), String> {
    let names =
        auth.headers.keys().map(String::as_str).chain(auth.from_origin.iter().map(|header| header.name()));
    routing.map_or(Ok(()), |_| TenantRouting::check_headers(names))
}

impl Target {
    /// Applies a `tenant` block. Its default is not queued, so that a corrected one applies to queued data.
    pub(super) fn with_tenant(mut self, routing: Option<&TenantRouting>) -> Self {
        let default = routing.map(|routing| (TENANT_HEADER.to_owned(), routing.default.as_str().into()));
        self.auth.headers.extend(default);
        Self { tenant: routing.cloned(), ..self }
    }
}

/// Divides telemetry by tenant, and adds the header of each to the `lines` that are queued with it.
pub(super) fn group(
    routing: &TenantRouting,
    lines: &str,
    telemetry: Telemetry,
) -> Vec<(Box<str>, Telemetry)> {
    let groups = group_by_attribute(telemetry, &routing.label).into_iter().map(|(tenant, group)| {
        if !is_valid_tenant(&tenant) {
            return (lines.into(), group);
        }

        let group = if routing.drop_label { without_attribute(group, &routing.label) } else { group };
        (format!("{lines}{TENANT_HEADER}: {tenant}\n").into(), group)
    });
    groups.collect()
}

fn without_attribute(telemetry: Telemetry, key: &str) -> Telemetry {
    telemetry.rewrite(Level::Resource, &mut |entry| {
        entry.resource.attributes_mut().remove(key);
        true
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exporter::resource_groups::tests::spans_of_teams;

    #[test]
    fn resources_go_to_their_tenants_and_invalid_ones_keep_the_attribute() {
        let routing =
            TenantRouting { label: "team".to_owned(), default: "platform".to_owned(), drop_label: true };
        let telemetry = spans_of_teams(&[("shop", 1), ("", 2), ("ads", 3), ("a\nb: c", 4), ("shop", 5)]);

        let groups = group(&routing, "", telemetry);
        let summary = groups.iter().map(|(lines, group)| {
            let has_attribute =
                group.resources().any(|group| group.resource().attributes().get("team").is_some());
            (&**lines, group.items(), has_attribute)
        });
        assert_eq!(
            Vec::from_iter(summary),
            [
                ("", 2, false),
                ("", 4, true),
                ("x-scope-orgid: ads\n", 3, false),
                ("x-scope-orgid: shop\n", 6, false)
            ]
        );
    }
}
