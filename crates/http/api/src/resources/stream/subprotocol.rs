//! The subprotocols of the WebSocket (RFC 6455 §1.9).

use http::{HeaderMap, header};

use super::request::Format;

/// A subprotocol of the WebSocket, which determines the format of its messages.
#[derive(Debug)]
pub(crate) struct Subprotocol {
    pub(crate) name: &'static str,
    pub(crate) format: Format,
}

const SUBPROTOCOLS: [Subprotocol; 4] = [
    Subprotocol {
        name: "tidings.event",
        format: Format::Events,
    },
    Subprotocol {
        name: "tidings.frame",
        format: Format::Frames,
    },
    // CloudEvents, WebSockets Protocol Binding §1.5
    Subprotocol {
        name: "cloudevents.json",
        format: Format::CloudEvents,
    },
    Subprotocol {
        name: "tidings.gluster",
        format: Format::Gluster,
    },
];

impl Subprotocol {
    /// Chooses the first subprotocol that the client offers and the server supports. With the parameter `format`, only
    /// one that has this format.
    pub(crate) fn choose(
        headers: &HeaderMap,
        format: Option<Format>,
    ) -> Option<&'static Subprotocol> {
        let offered = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter();
        let mut offered = offered
            .filter_map(|value| value.to_str().ok())
            .flat_map(|names| names.split(','))
            .map(str::trim);
        offered.find_map(|name| {
            SUBPROTOCOLS.iter().find(|known| {
                known.name == name && format.is_none_or(|format| format == known.format)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn first_offered_subprotocol_with_the_requested_format_is_chosen() {
        let choose = |offered: &[&'static str], format| {
            let mut headers = HeaderMap::new();
            for names in offered {
                let names = HeaderValue::from_static(names);
                headers.append(header::SEC_WEBSOCKET_PROTOCOL, names);
            }
            Subprotocol::choose(&headers, format).map(|chosen| chosen.name)
        };
        assert_eq!(choose(&[], None), None);
        assert_eq!(choose(&["soap, wamp"], None), None);
        let both = ["soap", "tidings.frame,tidings.event"];
        assert_eq!(choose(&both, None), Some("tidings.frame"));
        assert_eq!(choose(&both, Some(Format::Events)), Some("tidings.event"));
        assert_eq!(choose(&both, Some(Format::CloudEvents)), None);
    }
}
