use serde_json::{Value, json};
use tidings_api_types::webhooks::Secret;

use super::*;
use crate::credentials::replace;

/// The secret of the example in GitHub's "Validating webhook deliveries".
const SECRET: &str = "It's a Secret to Everybody";
const BODY: &str = "Hello, World!";
const SIGNATURE: &str = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix_micros(seconds * 1_000_000)
}

/// The secrets replace each other at time 0, and are kept for a minute.
fn verifier(authentication: Value, secrets: &[&str]) -> Verifier {
    let mut keys: InboxKeys =
        serde_json::from_value(json!({ "Authentication": authentication })).unwrap();
    for secret in secrets {
        let secret = Secret::new(*secret);
        replace(&mut keys.credentials, Some(&secret), Some(60), at(0)).unwrap();
    }
    Verifier::new(&keys)
}

fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
    let parse = |(name, value): &(&str, &str)| (name.parse().unwrap(), value.parse().unwrap());
    pairs.iter().map(parse).collect()
}

fn check(verifier: &Verifier, pairs: &[(&str, &str)], body: &str, now: i64) -> Result<(), Refusal> {
    match verifier.check_headers(&headers(pairs), at(now))? {
        true => Ok(()),
        false => verifier.verify(&headers(pairs), body.as_bytes(), at(now)),
    }
}

#[test]
fn token_and_basic_need_exactly_the_secret() {
    let schemes = json!([{ "Scheme": "token" }, { "Scheme": "basic" }, { "Scheme": "token", "Header": "X-Key" }]);
    let verifier = verifier(schemes, &[SECRET]);
    let basic = |pair: &str| format!("Basic {}", STANDARD.encode(pair));
    for (name, value, expected) in [
        ("authorization", format!("bearer {SECRET}"), Ok(())),
        ("authorization", basic(&format!("anybody:{SECRET}")), Ok(())),
        ("x-key", SECRET.to_owned(), Ok(())),
        ("authorization", SECRET.to_owned(), Err(Refusal::Wrong)),
        (
            "authorization",
            format!("Bearer {SECRET}!"),
            Err(Refusal::Wrong),
        ),
        (
            "authorization",
            basic(&format!("{SECRET}:")),
            Err(Refusal::Wrong),
        ),
        ("x-key", String::new(), Err(Refusal::Wrong)),
        ("x-key", hash(SECRET.as_bytes()), Err(Refusal::Wrong)),
        ("x-other", SECRET.to_owned(), Err(Refusal::Missing)),
    ] {
        assert_eq!(
            check(&verifier, &[(name, &value)], "", 0),
            expected,
            "{value}"
        );
    }
}

#[test]
fn hmac_covers_the_body_in_the_configured_form() {
    let github = json!([{ "Scheme": "hmac", "Header": "X-Sig", "Prefix": "sha256=" }]);
    let github = verifier(github, &[SECRET]);
    let signed = format!("sha256={SIGNATURE}");
    assert_eq!(check(&github, &[("x-sig", &signed)], BODY, 0), Ok(()));
    for (value, body) in [
        (&*signed, "Hello, World! "),
        (SIGNATURE, BODY),
        (&signed[..signed.len() - 2], BODY),
        ("sha256=", BODY),
    ] {
        let checked = check(&github, &[("x-sig", value)], body, 0);
        assert_eq!(checked, Err(Refusal::Wrong), "{value}");
    }

    let base64 = json!([{ "Scheme": "hmac", "Header": "X-Sig", "Encoding": "base64" }]);
    let value = STANDARD.encode(HEXLOWER_PERMISSIVE.decode(SIGNATURE.as_bytes()).unwrap());
    let checked = check(&verifier(base64, &[SECRET]), &[("x-sig", &value)], BODY, 0);
    assert_eq!(checked, Ok(()));
}

#[test]
fn hmac_with_a_timestamp_covers_it_and_expires() {
    let grafana = json!([{ "Scheme": "hmac", "Header": "X-Sig", "TimestampHeader": "X-Time" }]);
    let grafana = verifier(grafana, &[SECRET]);
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let signature = hmac::sign(&key, format!("1000:{BODY}").as_bytes());
    let signature = HEXLOWER_PERMISSIVE.encode(signature.as_ref());
    let at = |time, now| {
        check(
            &grafana,
            &[("x-sig", &signature), ("x-time", time)],
            BODY,
            now,
        )
    };
    assert_eq!(at("1000", 1_300), Ok(()));
    assert_eq!(at("1000", 1_301), Err(Refusal::Expired));
    assert_eq!(at("1301", 1_301), Err(Refusal::Wrong));
    assert_eq!(check(&grafana, &[("x-sig", SIGNATURE)], BODY, 0), Ok(()));
}

/// The example is that of the tests of Standard Webhooks' libraries.
#[test]
fn standard_webhooks_accepts_any_of_several_signatures() {
    let schemes = json!([{ "Scheme": "standard-webhooks" }]);
    let verifier = verifier(schemes, &["whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"]);
    let signatures = "v1,AAAA v2,other v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
    let at = |id, now| {
        let pairs = [
            ("webhook-id", id),
            ("webhook-timestamp", "1614265330"),
            ("webhook-signature", signatures),
        ];
        check(&verifier, &pairs, r#"{"test": 2432232314}"#, now)
    };
    assert_eq!(at("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330), Ok(()));
    assert_eq!(at("msg_other", 1_614_265_330), Err(Refusal::Wrong));
    assert_eq!(
        at("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_000),
        Err(Refusal::Expired)
    );
}

#[test]
fn replaced_secret_is_accepted_until_its_time() {
    let schemes =
        json!([{ "Scheme": "token", "Header": "X-Key" }, { "Scheme": "hmac", "Header": "X-Sig" }]);
    let verifier = verifier(schemes, &[SECRET, "the secret that follows"]);
    for old in [("x-key", SECRET), ("x-sig", SIGNATURE)] {
        assert_eq!(check(&verifier, &[old], BODY, 59), Ok(()));
        assert_eq!(check(&verifier, &[old], BODY, 60), Err(Refusal::Wrong));
    }
    let new = [("x-key", "the secret that follows")];
    assert_eq!(check(&verifier, &new, BODY, 60), Ok(()));
}

#[test]
fn headers_with_secrets_are_removed() {
    let verifier = verifier(json!([{ "Scheme": "token", "Header": "X-Key" }]), &[SECRET]);
    let names = [
        "x-key",
        "x-key",
        "authorization",
        "x-gitlab-token",
        "x-event",
    ];
    let mut all = headers(&names.map(|name| (name, "value")));
    verifier.remove_secrets(&mut all);
    assert_eq!(all, headers(&[("x-event", "value")]));
}
