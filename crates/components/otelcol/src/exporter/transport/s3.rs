//! Stores OTLP requests as S3 objects.

use std::sync::Arc;

use bytes::Bytes;
use delivery::Response;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use sink::{ConnectionCheck, Poster};

use super::{Prepared, Transport};
use crate::exporter::awss3::{Object, Uploader};
use crate::exporter::protocol::Options;

/// Uploads objects to the bucket of a target.
pub(super) struct S3Transport {
    pub poster: Poster,
    pub uploader: Arc<Uploader>,
    pub options: Options,
}

struct Upload {
    transport: Arc<S3Transport>,
    /// Chosen once, so that a retry overwrites it.
    object: Object,
    body: Result<Bytes, String>,
}

impl Transport for S3Transport {
    fn prepare(self: Arc<Self>, export: Bytes, metadata: Box<str>) -> Box<dyn Prepared> {
        let Self { uploader, options, .. } = &*self;
        let object = uploader.object(options.kind, &metadata, Timestamp::now());
        let body = uploader.marshal(options.kind, export).and_then(|body| options.encode_body(body));
        Box::new(Upload { transport: self, object, body })
    }

    fn connection_check(self: Arc<Self>) -> ConnectionCheck {
        // The bucket can be part of the host name.
        match self.uploader.object(self.options.kind, "", Timestamp::now()) {
            Ok(url) => self.poster.connection_check_for(url),
            Err(_) => self.poster.connection_check(),
        }
    }

    fn probe<'a>(&'a self, metadata: &'a str) -> Option<BoxFuture<'a, Response>> {
        Some(self.uploader.probe(&self.poster, metadata).boxed())
    }
}

impl Prepared for Upload {
    fn send(&self) -> BoxFuture<'_, Response> {
        let S3Transport { poster, uploader, options } = &*self.transport;
        uploader.put(poster, options.kind, self.object.clone(), self.body.clone()).boxed()
    }
}
