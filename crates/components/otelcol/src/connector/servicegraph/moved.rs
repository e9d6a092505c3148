//! Moves unpaired spans to the owner of their trace, and totals to the owner of their edge.

use bytes::Bytes;
use component::Fanout;
use otlp::encode::{EncodedAttributes, TimeRange};
use otlp::{Kind, Otlp, Telemetry, Temporality};

use super::edge::{Edge, EdgeKey, MovedEdge};
use super::series::{METRIC_NAMES, Series, SeriesTable, Totals};
use super::{Arguments, PendingEdge, ServiceGraph, role};
use crate::clustering::message::{MessageError, MovedState};
use crate::clustering::{Clustering, MAX_MOVES, Ownership, RouteBy, Routed, RoutingKey};
use crate::connector::totals::{
    Accumulator as _, MovedTotals, attributes_of, count_of, last_use_of, time_of_use,
};
use crate::tenant::Tenant;

/// The first byte of moved totals. That of an edge is 0 or 1.
const TOTALS_TAG: u8 = 2;

/// State on its way to its owner.
#[derive(Debug)]
pub(crate) enum Moved {
    Edge(Box<MovedEdge>),
    Totals(MovedTotals),
}

impl Routed for ServiceGraph {
    const ROUTE_BY: RouteBy = RouteBy::Trace(|span| role(span).is_some());
    type Moved = Moved;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn ownership(&self) -> Option<&Ownership> {
        Some(&self.ownership)
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<Moved> {
        let mut pending = self.pending.lock();
        let foreign = pending.extract_if(|key, PendingEdge { edge, .. }| {
            edge.moves < MAX_MOVES && is_foreign(RoutingKey::of_trace(&key.trace_id))
        });

        let edges =
            foreign.map(|(EdgeKey { tenant, trace_id, client_span_id }, PendingEdge { edge, .. })| {
                let edge = Edge { moves: edge.moves + 1, ..edge };
                Moved::Edge(Box::new(MovedEdge {
                    origin: tenant.origin().cloned(),
                    trace_id,
                    client_span_id,
                    edge,
                }))
            });
        let mut moved: Vec<Moved> = edges.collect();

        // A total that continued under another node's label would lose an increase.
        if self.ownership.has_alike_nodes() {
            let mut table = self.series.lock();
            for ((tenant, pairs), series) in
                table.by_key.extract_if(|_, series| is_foreign(series.tenure.key))
            {
                let (request, points) = self.encode_moved(&pairs, &series);
                moved.extend(series.tenure.moved(tenant.part(request, points)).map(Moved::Totals));
            }
        }
        moved
    }

    fn adopt(&self, moved: Vec<Moved>, next: &Fanout<Otlp>) {
        let tenant_of = self.tenant_keys.resolver(Kind::Metrics, next);
        let mut pending = self.pending.lock();
        let mut series = self.series.lock();

        for moved in moved {
            match moved {
                Moved::Edge(moved) => {
                    let MovedEdge { origin, trace_id, client_span_id, edge } = *moved;
                    let key = EdgeKey { tenant: tenant_of(origin.as_deref()), trace_id, client_span_id };
                    self.pair(&mut pending, &mut series, key, edge);
                }
                Moved::Totals(moved) => {
                    self.adopt_totals(&mut series, &tenant_of(moved.part.origin.as_deref()), &moved);
                }
            }
        }
    }
}

impl ServiceGraph {
    /// Returns a request with one resource for the written values and one for the increments, and the number
    /// of its points.
    fn encode_moved(&self, pairs: &EncodedAttributes, series: &Series) -> (Vec<u8>, usize) {
        let total = &series.total;
        let range = TimeRange { start: total.start.unwrap_or(0), end: time_of_use(series.last_used) };
        let flushed = total.start.map(|_| &total.flushed);

        let mut request = Vec::new();
        let mut points = 0;
        for (totals, temporality) in
            [(flushed, Temporality::CUMULATIVE), (total.pending.as_ref(), Temporality::DELTA)]
        {
            let selected = totals.map(|totals| (pairs, range, totals));
            points += self.write(selected.as_slice(), temporality, &mut request);
        }
        (request, points)
    }

    fn adopt_totals(&self, table: &mut SeriesTable, tenant: &Tenant, moved: &MovedTotals) {
        for group in Telemetry::from_part(Kind::Metrics, moved.part.content()).resources() {
            let mut totals = self.zero_totals();
            let mut last_point = None;

            for metric in group.scopes().flat_map(|scope| scope.metrics()) {
                let Some(points) = metric.points() else { continue };
                let Some(point) = points.iter().next() else { continue };

                // A histogram with other buckets restarts, and the counters continue.
                let Totals { requests, failed, client, server } = &mut totals;
                match METRIC_NAMES.iter().position(|name| *name == metric.name()) {
                    Some(0) => *requests = count_of(&point).unwrap_or(0),
                    Some(1) => *failed = count_of(&point).unwrap_or(0),
                    Some(2) => _ = client.add_point(&point, &self.bounds),
                    Some(3) => _ = server.add_point(&point, &self.bounds),
                    _ => continue,
                }
                last_point = Some((point, points.temporality));
            }

            let Some((point, temporality)) = last_point else { continue };
            let Some(series) = self.series_of(table, tenant.clone(), attributes_of(&point), moved.key) else {
                self.dropped.inc_by(if temporality == Temporality::DELTA { totals.requests } else { 0 });
                continue;
            };

            if temporality == Temporality::DELTA {
                series.total.increments().merge(&totals);
                series.last_used = series.last_used.max(last_use_of(&point));
            } else {
                if series.total.start.is_none() && series.total.pending.is_none() {
                    series.last_used = last_use_of(&point);
                }
                let is_latest = series.tenure.adopt(moved);
                series.total.resume(totals, point.start_time(), is_latest);
            }
        }
    }
}

impl MovedState for Moved {
    fn key(&self) -> RoutingKey {
        match self {
            Self::Edge(edge) => edge.key(),
            Self::Totals(totals) => totals.key(),
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Edge(edge) => edge.size(),
            Self::Totals(totals) => totals.size(),
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Edge(edge) => edge.write(out),
            Self::Totals(totals) => {
                out.push(TOTALS_TAG);
                totals.write(out);
            }
        }
    }

    fn read(input: &mut &[u8], message: &Bytes) -> Result<Self, MessageError> {
        if let Some(rest) = input.strip_prefix(&[TOTALS_TAG]) {
            *input = rest;
            return MovedTotals::read(input, message).map(Self::Totals);
        }
        MovedEdge::read(input, message).map(|edge| Self::Edge(Box::new(edge)))
    }
}
