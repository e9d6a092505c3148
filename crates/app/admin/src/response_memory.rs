//! Charges large API and UI responses to the memory budget, until the client has received them.

use std::io;

use axum::body::{Body, Bytes, HttpBody as _};
use axum::http::StatusCode;
use axum::response::Response;
use memory::{Budget, Exhausted, Reservation};

use crate::error_response;

/// Responses up to this size are not charged, so that an operator can inspect a node that is out of memory.
const FREE_BYTES: usize = 1 << 20;

/// A buffer may use the memory limit divided by this, so that inspecting a node does not shed its load.
const BUFFER_DIVISOR: usize = 16;

/// Returns the approximate memory of a target with these labels, as a JSON tree and as text.
pub(crate) fn target_bytes(labels: &model::Labels) -> usize {
    (3 << 10) + 300 * labels.len()
}

/// Reserves memory for a response or for the data that it is built from.
pub(crate) fn reserve(budget: &'static Budget, bytes: usize) -> Result<Reservation, Exhausted> {
    budget.reserve(if bytes > FREE_BYTES { bytes } else { 0 })
}

/// Returns the response for a request that does not fit the budget.
pub(crate) fn unavailable(error: &dyn std::fmt::Display) -> Response {
    error_response(
        StatusCode::SERVICE_UNAVAILABLE,
        "unavailable",
        &format!("the response is too large: {error}"),
    )
}

/// Data that holds a reservation until it is dropped.
struct Charged<T> {
    data: T,
    _reservation: Option<Reservation>,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Charged<T> {
    fn as_ref(&self) -> &[u8] {
        self.data.as_ref()
    }
}

/// Charges a complete response, or replaces it with an error. Streams pass unchanged.
pub(crate) async fn charge(budget: &'static Budget, response: Response) -> Response {
    let size = response.body().size_hint().exact().and_then(|size| usize::try_from(size).ok());
    let Some(size) = size.filter(|size| *size > FREE_BYTES) else { return response };
    let reservation = match budget.reserve(size) {
        Ok(reservation) => reservation,
        Err(error) => return unavailable(&error),
    };
    let (parts, body) = response.into_parts();
    match axum::body::to_bytes(body, size).await {
        Ok(data) => {
            let charged = Charged { data, _reservation: Some(reservation) };
            Response::from_parts(parts, Body::from(Bytes::from_owner(charged)))
        }
        Err(error) => unavailable(&error),
    }
}

/// A response body that is charged while it is written. Writing fails beyond its share of the budget.
pub(crate) struct ResponseBuffer {
    budget: &'static Budget,
    data: Vec<u8>,
    reservation: Option<Reservation>,
}

impl ResponseBuffer {
    pub(crate) fn new(budget: &'static Budget) -> Self {
        Self { budget, data: Vec::new(), reservation: None }
    }

    /// Returns the data, which keeps its reservation.
    pub(crate) fn into_bytes(self) -> Bytes {
        Bytes::from_owner(Charged { data: self.data, _reservation: self.reservation })
    }
}

impl io::Write for ResponseBuffer {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let needed = self.data.len() + data.len();
        if needed > self.budget.share(BUFFER_DIVISOR) {
            return Err(io::Error::other(format!("the data exceeds 1/{BUFFER_DIVISOR} of --memory.limit")));
        }

        if needed > self.reservation.as_ref().map_or(FREE_BYTES, Reservation::bytes) {
            let bytes = needed + FREE_BYTES;
            match &mut self.reservation {
                Some(reservation) => reservation.resize(bytes).map_err(io::Error::other)?,
                None => self.reservation = Some(self.budget.reserve(bytes).map_err(io::Error::other)?),
            }
        }
        self.data.extend_from_slice(data);
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[tokio::test]
    async fn large_response_is_charged_until_it_is_dropped() {
        static BUDGET: Budget = Budget::new(16 << 20);
        let response = |mib: usize| charge(&BUDGET, Response::new(Body::from(vec![0_u8; mib << 20])));
        let unsent = response(6).await;
        assert_eq!(unsent.status(), StatusCode::OK);
        assert_eq!(response(6).await.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response(1).await.status(), StatusCode::OK);
        drop(unsent);
        assert_eq!(response(6).await.status(), StatusCode::OK);
    }

    #[test]
    fn buffer_stops_growing_at_the_budget() {
        static BUDGET: Budget = Budget::new(16 << 20);
        let mut buffer = ResponseBuffer::new(&BUDGET);
        let part = vec![0_u8; 1 << 20];
        let error = (0..16).find_map(|_| buffer.write_all(&part).err()).unwrap();
        assert!(error.to_string().contains("--memory.limit"), "{error}");
    }
}
