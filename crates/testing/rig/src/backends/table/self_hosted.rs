//! Thanos Receive and a single VictoriaMetrics, with their default flags. Neither has a rate limit then.

use super::MIB;
use crate::backends::{Credential, Intake, Limit, Profile, Reply, Rule, UNKNOWN_TEXT, Unit, Validation};
use crate::reference::Protocol;

pub const THANOS: Profile = Profile {
    name: "Thanos",
    intakes: &[Intake {
        url: "thanos-receive.example:19291/api/v1/receive",
        protocol: Protocol::RemoteWrite,
        authentication: &[Rule {
            requires: Credential::Header("thanos-tenant", "production"),
            otherwise: Reply::Error(400, UNKNOWN_TEXT),
            source: "thanos-io/thanos, docs/components/receive.md; Thanos itself would use its default tenant",
        }],
        limits: &[],
        validation: &[Rule {
            requires: Validation::InOrder,
            otherwise: Reply::PartialWrite(
                409,
                "forwarding request to endpoint thanos-receive-0:10901: writing locally: add {n} samples: out of \
                 order sample",
            ),
            source: "thanos-io/thanos, pkg/receive/handler.go and writer_errors.go",
        }],
    }],
};

pub const VICTORIA_METRICS: Profile = Profile {
    name: "VictoriaMetrics",
    intakes: &[Intake {
        url: "victoria-metrics.example:8428/api/v1/write",
        protocol: Protocol::RemoteWrite,
        authentication: &[],
        limits: &[Rule {
            requires: Limit::Size(32 * MIB, Unit::DecodedBytes),
            otherwise: Reply::Error(
                400,
                "too big unpacked request; mustn't exceed `-maxInsertRequestSize=33554432` bytes; got {n} bytes",
            ),
            source: "VictoriaMetrics/VictoriaMetrics, lib/protoparser/promremotewrite/stream/streamparser.go",
        }],
        validation: &[Rule {
            requires: Validation::LabelValueBytes(4096),
            otherwise: Reply::SilentDrop,
            source: "VictoriaMetrics/VictoriaMetrics, -maxLabelValueLen in app/vminsert/main.go",
        }],
    }],
};
