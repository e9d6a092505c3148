//! What a receiver's answer says about the samples of a request. They leave the queue only if the receiver
//! itself says of them that it stored them or never will; any other answer speaks of something else
//! (credentials, a path, a proxy in between), and the request is sent again. Pure.

use std::time::{Duration, SystemTime};

use delivery::ELSEWHERE;

use crate::encode::{Message, Tally};
use crate::negotiation::{Compression, Encoding, Foreign};
use crate::send::{self, PostError, Response, Written};

/// What became of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The receiver has it, or most of it.
    Delivered {
        /// What it says that it did not write.
        lost: Tally,
    },
    /// To be sent again, not before this time if the receiver named one.
    Again(Option<Duration>),
    /// To be sent again in smaller requests.
    TooLarge,
    /// The receiver will never take it, or not all of it.
    Rejected {
        /// What it did not write.
        lost: Tally,
    },
    /// The receiver refuses all of it for one sample.
    Spoiled,
    /// The receiver does not understand this.
    Foreign(Foreign),
}

/// A request, as far as it matters for what an answer means.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    /// What was sent.
    pub sent: Tally,
    /// How.
    pub dialect: Encoding,
    /// Whether the receiver took a request in this dialect before.
    pub confirmed: bool,
    /// Whether 429 means "later".
    pub retry_on_429: bool,
}

/// Texts of answers with 400 that mean 413: VictoriaMetrics (`lib/protoparser/promremotewrite/stream`),
/// Cortex (`pkg/util/http.go`), Mimir (`pkg/distributor/push.go`), and whoever reads by Go's
/// `http.MaxBytesReader`.
const TOO_LARGE: [&str; 5] = [
    "too big packed request",
    "too big unpacked request",
    "received message larger than max",
    "err-mimir-distributor-max-write-message-size",
    "request body too large",
];

/// What Mimir says with 429 of a request that has more samples than its tenant may ever send at once, so that
/// waiting does not help (`pkg/distributor/errors.go`).
const ABOVE_BURST: [&str; 1] = ["exceeded the ingestion burst size limit"];

/// What Mimir says with 202 to the replica that it has not elected; it has the other's samples (same file).
const OTHER_REPLICA: [&str; 1] = ["replicas did not match"];

/// How texts begin with which Prometheus refuses a whole request for one sample
/// (`storage/remote/write_handler.go`; the texts are in `storage/interface.go`). Other receivers store the
/// good ones, and say more than that.
const ONE_SPOILS_ALL: [&str; 4] =
    ["out of order sample", "out of bounds", "duplicate sample for timestamp", "too old sample"];

/// How long the receiver asks to wait.
fn wait_asked(response: &Response, now: SystemTime) -> Option<Duration> {
    delivery::retry_after(response.retry_after.as_deref()?, now)
}

/// What an answer means. `now` is for `Retry-After` with a date.
pub fn judge(answer: &Result<Response, PostError>, asked: Asked, now: SystemTime) -> Verdict {
    let Ok(response) = answer else { return Verdict::Again(None) };
    let Asked { sent, dialect, confirmed, retry_on_429 } = asked;
    let zstd = dialect.compression == Compression::Zstd;
    let v2 = dialect.message == Message::V2;
    // With 1.0 the headers say nothing: Prometheus 3.8.0 and Alloy 1.13.0 send zeros though they have stored
    // everything.
    let written = if v2 { response.written } else { Written::default() };
    match response.status {
        413 => Verdict::TooLarge,
        400 if response.says(&TOO_LARGE) => Verdict::TooLarge,
        429 if response.says(&ABOVE_BURST) => Verdict::TooLarge,
        202 if response.says(&OTHER_REPLICA) => Verdict::Delivered { lost: Tally::default() },
        415 if v2 || zstd => Verdict::Foreign(Foreign::Unknown),
        // Receivers that can't read a request find it malformed. One that knows 2.0 must say what it wrote,
        // and may have been replaced by one that does not.
        400 if v2 && !written.is_said() => Verdict::Foreign(Foreign::Unknown),
        400 if zstd && !confirmed && !written.is_said() => Verdict::Foreign(Foreign::Compression),
        _ if response.is_from_elsewhere() => Verdict::Again(wait_asked(response, now)),
        // A receiver of 1.0 that does not look at the content type finds nothing in a message of 2.0 and is
        // content. Mimir 2.17 with Kafka stores everything and says that it wrote nothing: sent again by 1.0,
        // it is the same once more.
        200..300 if v2 && written.or(Tally::default()).total() == 0 => Verdict::Foreign(Foreign::Message),
        200..300 => Verdict::Delivered { lost: sent.without(written.or(sent)) },
        400 if !written.is_said()
            && sent.samples + sent.histograms > 1
            && response.begins(&ONE_SPOILS_ALL) =>
        {
            Verdict::Spoiled
        }
        // 409 is how Thanos calls samples that are out of order or there already (`pkg/receive/handler.go`).
        400 | 409 | 422 => Verdict::Rejected { lost: sent.without(written.or(Tally::default())) },
        429 if !retry_on_429 => Verdict::Rejected { lost: sent },
        _ => Verdict::Again(wait_asked(response, now)),
    }
}

/// An answer in words, with what to do about it if that is known.
pub fn describe(answer: &Result<Response, PostError>) -> String {
    let response = match answer {
        Err(error) => return error.to_string(),
        Ok(response) => response,
    };
    let text = send::excerpt(response.body_excerpt.trim());
    let text = if response.is_page() { "a web page" } else { text };
    let advice = match response.status {
        300..=399 => " (a redirect that can't be followed with samples: set `url` to where it leads)",
        401 | 403 => " (the samples are kept: check the endpoint's credentials)",
        404 | 405 | 410 => " (the samples are kept: check `url`, remote write is not served there)",
        415 => " (the samples are kept: check `url`, no receiver of remote write answers so)",
        _ if response.is_from_elsewhere() => {
            " (the samples are kept: check `url`, this is not the answer of a receiver)"
        }
        500..=599 => " (the samples are kept and sent again)",
        _ => "",
    };
    let colon = if text.is_empty() { "" } else { ": " };
    format!("status {}{colon}{text}{advice}", response.status)
}

impl Response {
    fn says(&self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.body_excerpt.contains(text))
    }

    fn begins(&self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.body_excerpt.trim_start().starts_with(text))
    }

    /// Whether the answer is a page for people: receivers answer in plain text or not at all, proxies and
    /// login pages in markup.
    fn is_page(&self) -> bool {
        self.body_excerpt.trim_start().starts_with('<')
    }

    /// Whether something else than the receiver has answered, or the receiver for another path. Receivers say
    /// what is wrong with samples: a refusal without a word comes from something in between that can't read
    /// the request.
    fn is_from_elsewhere(&self) -> bool {
        let refuses = matches!(self.status, 400 | 409 | 422);
        let is_wordless = self.body_excerpt.trim().is_empty() && !self.written.is_said();
        self.is_page() || refuses && (is_wordless || self.says(&ELSEWHERE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENT: Tally = Tally { samples: 10, histograms: 3, exemplars: 2 };
    const ALL: Verdict = Verdict::Delivered { lost: Tally { samples: 0, histograms: 0, exemplars: 0 } };
    const NEVER: Verdict = Verdict::Rejected { lost: SENT };
    const AGAIN: Verdict = Verdict::Again(None);

    fn asked(message: Message, compression: Compression) -> Asked {
        Asked { sent: SENT, dialect: Encoding { message, compression }, confirmed: false, retry_on_429: true }
    }

    fn plain() -> Asked {
        asked(Message::V1, Compression::Snappy)
    }

    fn verdict(status: u16, text: &str, asked: Asked) -> Verdict {
        judge(
            &Ok(Response { status, body_excerpt: text.into(), ..Response::default() }),
            asked,
            SystemTime::now(),
        )
    }

    /// The verdict on an answer that says what was written.
    fn written(status: u16, asked: Asked, written: Written) -> Verdict {
        judge(&Ok(Response { status, written, ..Response::default() }), asked, SystemTime::now())
    }

    #[test]
    fn success_is_delivered() {
        for status in [200, 202, 204] {
            assert_eq!(verdict(status, "", plain()), ALL);
        }
        assert_eq!(verdict(200, "{\"status\":\"ok\"}", plain()), ALL);
    }

    #[test]
    fn an_answer_that_does_not_judge_the_samples_keeps_them() {
        for status in [
            301, 302, 304, 307, 308, 401, 402, 403, 404, 405, 406, 407, 408, 410, 411, 414, 415, 417, 421,
            423, 425, 426, 428, 429, 431, 451, 499, 500, 501, 502, 503, 504, 511, 529, 599,
        ] {
            assert_eq!(verdict(status, "", plain()), AGAIN, "{status}");
        }
        assert_eq!(judge(&Err(PostError("refused".into())), plain(), SystemTime::now()), AGAIN);
        for status in [400, 409, 422] {
            assert_eq!(verdict(status, "\n", plain()), AGAIN, "{status} without a word");
        }
        let page = "\n<!DOCTYPE html><title>Sign in</title>";
        for status in [200, 400, 409, 422] {
            assert_eq!(verdict(status, page, plain()), AGAIN, "{status}: from a proxy");
        }
        for text in [
            "remoteAddr: \"127.0.0.1:4\"; requestURI: /wrong; unsupported path requested: \"/wrong\"",
            "missing route for \"http://vmauth/api/v1/write\"",
            "Client sent an HTTP request to an HTTPS server.\n",
        ] {
            assert_eq!(verdict(400, text, plain()), AGAIN, "{text}");
        }
    }

    #[test]
    fn the_receivers_own_refusal_of_the_samples_is_for_ever() {
        for (status, text) in [
            (400, "user=1: err: out of order sample. timestamp=…"),
            (400, "err-mimir-max-series-per-user"),
            (409, "store locally for endpoint 127.0.0.1:10901: conflict"),
            (422, "invalid label name"),
        ] {
            assert_eq!(verdict(status, text, plain()), NEVER, "{status} {text}");
        }
        assert_eq!(
            verdict(429, "", Asked { retry_on_429: false, ..plain() }),
            NEVER,
            "if 429 is not to be sent again"
        );
    }

    #[test]
    fn prometheus_refuses_all_for_one_sample() {
        for text in ["out of order sample\n", "out of bounds", "duplicate sample for timestamp for series {}"]
        {
            assert_eq!(verdict(400, text, plain()), Verdict::Spoiled, "{text}");
            let one = Asked { sent: Tally { samples: 1, ..Tally::default() }, ..plain() };
            assert_eq!(verdict(400, text, one), Verdict::Rejected { lost: one.sent }, "{text}");
        }
    }

    #[test]
    fn a_request_may_be_too_large_whatever_it_is_made_of() {
        for asked in [plain(), asked(Message::V2, Compression::Zstd)] {
            assert_eq!(verdict(413, "<html>413 Request Entity Too Large</html>", asked), Verdict::TooLarge);
            assert_eq!(
                verdict(400, "too big unpacked request; mustn't exceed 33554432 bytes", asked),
                Verdict::TooLarge
            );
        }
    }

    #[test]
    fn what_was_written_is_said_of_2_0_only_and_silence_is_not_zero() {
        let v2 = asked(Message::V2, Compression::Snappy);
        let nothing = Written::from(Tally::default());
        assert_eq!(written(204, plain(), nothing), ALL, "1.0 has no such headers");
        assert_eq!(
            written(204, v2, nothing),
            Verdict::Foreign(Foreign::Message),
            "it can't be content with nothing"
        );
        assert_eq!(written(204, v2, Written::default()), Verdict::Foreign(Foreign::Message));
        let some = Written { samples: Some(4), ..Written::default() };
        assert_eq!(
            written(200, v2, some),
            Verdict::Delivered { lost: Tally { samples: 6, ..Tally::default() } }
        );
        assert_eq!(written(400, v2, some), Verdict::Rejected { lost: Tally { samples: 6, ..SENT } });
        assert_eq!(written(500, v2, some), AGAIN, "all of it again, if the receiver wants that");
    }

    #[test]
    fn unsupported_is_told_from_malformed_by_what_was_sent() {
        use Compression::{Snappy, Zstd};
        let foreign = Verdict::Foreign;
        assert_eq!(verdict(415, "", asked(Message::V2, Snappy)), foreign(Foreign::Unknown));
        assert_eq!(verdict(415, "", asked(Message::V1, Zstd)), foreign(Foreign::Unknown));
        assert_eq!(
            verdict(400, "", asked(Message::V2, Snappy)),
            foreign(Foreign::Unknown),
            "it may know 1.0 only"
        );
        let confirmed = Asked { confirmed: true, ..asked(Message::V2, Snappy) };
        assert_eq!(verdict(400, "no", confirmed), foreign(Foreign::Unknown), "it may have been replaced");
        assert_eq!(
            written(400, asked(Message::V2, Snappy), Written::from(Tally::default())),
            NEVER,
            "it speaks 2.0"
        );
        assert_eq!(verdict(400, "", asked(Message::V1, Zstd)), foreign(Foreign::Compression));
        assert_eq!(
            verdict(400, "no", Asked { confirmed: true, ..asked(Message::V1, Zstd) }),
            NEVER,
            "it took zstd before"
        );
    }

    #[test]
    fn an_answer_is_told_with_what_to_do() {
        let told = |status, text: &str| {
            describe(&Ok(Response { status, body_excerpt: text.into(), ..Response::default() }))
        };
        assert_eq!(told(400, "out of order sample\n"), "status 400: out of order sample");
        assert!(
            told(401, "no org id")
                .starts_with("status 401: no org id (the samples are kept: check the endpoint's credentials")
        );
        assert!(told(404, "404 page not found").contains("check `url`"));
        assert!(
            told(200, "<html>…").starts_with("status 200: a web page (the samples are kept: check `url`")
        );
    }

    #[test]
    fn mimir_says_some_things_in_words_only() {
        let size = "its message size is larger (err-mimir-distributor-max-write-message-size).";
        assert_eq!(verdict(400, size, plain()), Verdict::TooLarge);
        let burst = "the tenant exceeded the ingestion burst size limit, set to 1000, with 2000 items";
        assert_eq!(verdict(429, burst, plain()), Verdict::TooLarge);
        assert_eq!(verdict(429, "the tenant exceeded the ingestion rate limit", plain()), AGAIN);
        let replica = "replicas did not match, rejecting sample: replica=b, elected=a";
        assert_eq!(verdict(202, replica, asked(Message::V2, Compression::Snappy)), ALL);
    }
}
