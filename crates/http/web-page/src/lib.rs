//! Serves the web page that shows the timeline in a browser. Its source is in `web/`.
//!
//! ```text
//! web/ ── npm run build ──▶ crates/http/web-page/dist ── include_bytes! ──▶ the binary ── GET / ──▶ a browser
//! ```
//!
//! The built files are committed, so that building the binary does not need Node.js. `npm run check` in `web/` verifies
//! that they match the source. The page contains no secrets and no data, and uses the HTTP API like any other client.
//!
//! `web/src` has a folder for each view or part of one, with its styles. All colours are variables in
//! `style/tokens.css`.
//!
//! # Invariants
//!
//! - The page sends requests to the public API only, and to no other host.
//! - The page renews a sign-in, or reloads for a proxy, at most once without an accepted request in between
//!   (`access/`).
//! - The chart and the facets show exact counts of the server, never samples. After its first count, the chart requests
//!   only new frames.
//! - The page stays under 150 kB, compressed; `npm run check` verifies it.
//! - Only the server evaluates searches and derives sentences, severities, nodes, states, health, relations, changes,
//!   causes, incidents and the steps of rollouts. The page knows no source.
//! - Text of events never becomes markup. The content security policy enforces that as well.
//! - `dist` is the result of `npm run build`; `npm run check` verifies it.

use std::io::Write as _;
use std::sync::LazyLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Response, StatusCode};
use sha2::{Digest as _, Sha256};

/// Paths of the page's files.
pub const PATHS: [&str; 4] = ["/", "/page.js", "/page.css", "/icon.svg"];

/// Content security policy. The page may load and request only from its own origin, and no text of an event can become
/// markup or code.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// A file of the page.
struct File {
    path: &'static str,
    content_type: &'static str,
    bytes: &'static [u8],
    gzip: Bytes,
    /// Derived from the content, so that browsers can cache the file. It is weak (RFC 9110 §8.8.1), because the
    /// compressed file has the same one.
    etag: HeaderValue,
}

static FILES: LazyLock<[File; 4]> = LazyLock::new(|| {
    let file = |at: usize, content_type, bytes| File::new(PATHS[at], content_type, bytes);
    [
        file(
            0,
            "text/html; charset=utf-8",
            include_bytes!("../dist/index.html"),
        ),
        file(
            1,
            "text/javascript; charset=utf-8",
            include_bytes!("../dist/page.js"),
        ),
        file(
            2,
            "text/css; charset=utf-8",
            include_bytes!("../dist/page.css"),
        ),
        file(3, "image/svg+xml", include_bytes!("../dist/icon.svg")),
    ]
});

/// Responds to a `GET` of one of [`PATHS`], and with 404 to any other.
pub fn answer(path: &str, request: &HeaderMap) -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    let Some(file) = FILES.iter().find(|file| file.path == path) else {
        *response.status_mut() = StatusCode::NOT_FOUND;
        return response;
    };
    let headers = response.headers_mut();
    let mut set = |name, value| headers.insert(name, HeaderValue::from_static(value));
    set(header::CONTENT_TYPE, file.content_type);
    // Browsers check for a new version each time, so that page and server match after an upgrade.
    set(header::CACHE_CONTROL, "no-cache");
    set(header::VARY, "accept-encoding");
    set(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY);
    set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    set(header::REFERRER_POLICY, "no-referrer");
    headers.insert(header::ETAG, file.etag.clone());
    if file.is_unchanged(request) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        return response;
    }
    if header_values(request, header::ACCEPT_ENCODING).any(|encoding| encoding == b"gzip") {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        *response.body_mut() = file.gzip.clone();
    } else {
        *response.body_mut() = Bytes::from_static(file.bytes);
    }
    response
}

/// The values of a comma-separated header.
fn header_values(request: &HeaderMap, name: header::HeaderName) -> impl Iterator<Item = &[u8]> {
    let values = request.get_all(name).into_iter();
    let values = values.flat_map(|value| value.as_bytes().split(|&byte| byte == b','));
    values.map(<[u8]>::trim_ascii)
}

/// An entity tag without the mark of a weak one.
fn opaque(tag: &[u8]) -> &[u8] {
    tag.strip_prefix(b"W/").unwrap_or(tag)
}

impl File {
    fn new(path: &'static str, content_type: &'static str, bytes: &'static [u8]) -> File {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let written = encoder.write_all(bytes).and_then(|()| encoder.finish());
        let digest = Sha256::digest(bytes);
        let digits: String = digest[..12]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let etag = HeaderValue::try_from(format!("W/\"{digits}\""));
        File {
            path,
            content_type,
            bytes,
            gzip: Bytes::from(written.expect("writing to memory cannot fail")),
            etag: etag.expect("hexadecimal digits are valid in a header"),
        }
    }

    /// Whether the client has this version of the file, by the weak comparison of RFC 9110 §13.1.2.
    fn is_unchanged(&self, request: &HeaderMap) -> bool {
        let own = opaque(self.etag.as_bytes());
        header_values(request, header::IF_NONE_MATCH).any(|tag| tag == b"*" || opaque(tag) == own)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    /// Size limit of all compressed files.
    const PAGE_BYTES_MAX: usize = 150 << 10;

    fn request_with(name: header::HeaderName, value: &HeaderValue) -> HeaderMap {
        HeaderMap::from_iter([(name, value.clone())])
    }

    #[test]
    fn files_are_compressed_and_cached_by_etag() {
        let mut bytes = 0;
        for path in PATHS {
            let plain = answer(path, &HeaderMap::new());
            assert_eq!(plain.status(), StatusCode::OK, "{path}");
            let zipped = HeaderValue::from_static("br, gzip");
            let zipped = answer(path, &request_with(header::ACCEPT_ENCODING, &zipped));
            assert_eq!(zipped.headers()[header::CONTENT_ENCODING], "gzip");
            bytes += zipped.body().len();
            let mut unzipped = Vec::new();
            let mut decoder = GzDecoder::new(&zipped.body()[..]);
            decoder.read_to_end(&mut unzipped).unwrap();
            assert_eq!(unzipped, plain.body()[..], "{path}");
            let tag = plain.headers()[header::ETAG].to_str().unwrap();
            let strong = tag.strip_prefix("W/").unwrap();
            let several = format!("\"other\", {tag}");
            for (tags, is_known) in [
                (tag, true),
                (strong, true),
                (&several, true),
                ("*", true),
                ("\"other\"", false),
            ] {
                let tags = HeaderValue::from_str(tags).unwrap();
                let again = answer(path, &request_with(header::IF_NONE_MATCH, &tags));
                let status = again.status();
                assert_eq!(status == StatusCode::NOT_MODIFIED, is_known, "{tags:?}");
                assert_eq!(again.body().is_empty(), is_known);
            }
        }
        assert!(bytes <= PAGE_BYTES_MAX, "the page has {bytes} bytes");
        let missing = answer("/page.map", &HeaderMap::new());
        assert_eq!(missing.status(), StatusCode::NOT_FOUND);
    }

    #[test]
    fn page_loads_only_its_own_files() {
        let index = answer("/", &HeaderMap::new()).into_body();
        let index = std::str::from_utf8(&index).unwrap();
        assert!(!index.contains("//"), "{index}");
        for path in &PATHS[1..] {
            assert!(index.contains(path), "{path} is not in {index}");
        }
    }
}
