//! Transcoding between JSON and protobuf, checked against recorded etcd behavior.

use proptest::prelude::*;
use wire::etcdserverpb as pb;

use super::routes::ROUTES;
use super::schema::SCHEMA;
use super::*;

fn read<M: prost::Message + Default>(name: &str, json: &str) -> Result<M, String> {
    let index = SCHEMA.find(&format!("etcdserverpb.{name}")).expect("a message");
    let wire =
        decode::decode(&SCHEMA, index, json.as_bytes()).map_err(|error| error.to_string())?;
    Ok(M::decode(&wire[..]).expect("a message on the wire"))
}

fn written(name: &str, message: &impl prost::Message) -> String {
    let index = SCHEMA.find(&format!("etcdserverpb.{name}")).expect("a message");
    let mut json = String::new();
    encode::encode(&SCHEMA, index, &message.encode_to_vec(), &mut json).expect("JSON");
    json
}

fn range(json: &str) -> Result<pb::RangeRequest, String> {
    read("RangeRequest", json)
}

#[test]
fn accepts_every_protojson_notation() {
    let expected = pb::RangeRequest {
        key: "foo".into(),
        range_end: vec![0xfb, 0xff].into(),
        limit: 5,
        revision: 7,
        sort_order: pb::range_request::SortOrder::Descend as i32,
        keys_only: true,
        ..pb::RangeRequest::default()
    };
    for json in [
        r#"{"key":"Zm9v","range_end":"+/8=","limit":"5","revision":7,"sort_order":"DESCEND",
            "keys_only":true}"#,
        r#"{"key":"Zm9v","rangeEnd":"-_8","limit":5e0,"revision":"7","sortOrder":2,
            "keysOnly":true,"unknown":{"a":[1,{}]},"serializable":null}"#,
        r#"{"\u006bey":"Zm\n9v\n\n\n","range_end":"-_8=","limit":5.0,"revision":70e-1,
            "sort_order":"DESCEND","keys_only":true}"#,
    ] {
        assert_eq!(range(json), Ok(expected.clone()), "{json}");
    }
    assert_eq!(range(r#"{"sort_order":"SIDEWAYS"}"#), Ok(pb::RangeRequest::default()));
}

#[test]
fn errors_name_the_field_and_the_position() {
    for (json, expected) in [
        (r#"{"limit":"x"}"#, "invalid int64 in field limit at line 1"),
        ("[]", "expected an object for etcdserverpb.RangeRequest"),
        ("{\n \"key\": 1}", "invalid bytes in field key at line 2"),
        (r#"{"key":"Zm9v","key":""}"#, "duplicate field key"),
        (r#"{"key":"é","limit":1.5}"#, "invalid bytes in field key"),
        (r#"{"limit":1.5}"#, "invalid int64 in field limit"),
        (r#"{"keys_only":"true"}"#, "invalid bool in field keys_only"),
        (r#"{"key":[]}"#, "invalid bytes in field key"),
        (r#"{"key":"\ud800"}"#, "invalid bytes in field key"),
        (r#"{"a":1,}"#, "at line 1 column 8"),
    ] {
        let error = range(json).unwrap_err();
        assert!(error.contains(expected), "{json}: {error}");
    }
    assert!(decode::decode(&SCHEMA, schema::EMPTY, b"{\"a\":\"\xff\"}").is_err());
}

#[test]
fn oneofs_are_set_once() {
    let compare: pb::Compare = read("Compare", r#"{"key":"YQ==","version":"0"}"#).unwrap();
    assert_eq!(compare.target_union, Some(pb::compare::TargetUnion::Version(0)));
    let twice: Result<pb::Compare, _> = read("Compare", r#"{"version":1,"modRevision":2}"#);
    assert!(twice.unwrap_err().starts_with("mod_revision: oneof target_union is already set"));
    let watch: pb::WatchRequest =
        read("WatchRequest", r#"{"create_request":{"filters":["NOPUT",1]}}"#).unwrap();
    let Some(pb::watch_request::RequestUnion::CreateRequest(create)) = watch.request_union else {
        panic!("a creation");
    };
    assert_eq!(create.filters, [0, 1]);
}

#[test]
fn responses_omit_default_values() {
    assert_eq!(written("RangeResponse", &pb::RangeResponse::default()), "{}");
    let reply = pb::RangeResponse {
        header: Some(pb::ResponseHeader {
            cluster_id: u64::MAX,
            revision: -1,
            ..Default::default()
        }),
        kvs: vec![wire::mvccpb::KeyValue { key: "foo".into(), ..Default::default() }],
        more: true,
        count: 2,
    };
    let json = concat!(
        r#"{"header":{"cluster_id":"18446744073709551615","revision":"-1"},"#,
        r#""kvs":[{"key":"Zm9v"}],"more":true,"count":"2"}"#
    );
    assert_eq!(written("RangeResponse", &reply), json);
    let alarms = pb::AlarmResponse {
        header: None,
        alarms: vec![
            pb::AlarmMember { member_id: 0, alarm: 1 },
            pb::AlarmMember { member_id: 2, alarm: 9 },
        ],
    };
    assert_eq!(
        written("AlarmResponse", &alarms),
        r#"{"alarms":[{"alarm":"NOSPACE"},{"memberID":"2","alarm":9}]}"#
    );
    let create = pb::WatchCreateRequest { filters: vec![1, 0], ..Default::default() };
    assert_eq!(written("WatchCreateRequest", &create), r#"{"filters":["NODELETE","NOPUT"]}"#);
    // A oneof field is written even if it has the default value.
    let union = Some(pb::compare::TargetUnion::Lease(0));
    let compare = pb::Compare { target_union: union, ..Default::default() };
    assert_eq!(written("Compare", &compare), r#"{"lease":"0"}"#);
}

#[test]
fn strings_are_escaped_as_in_go() {
    let member = pb::Member { name: "a\"\\\n\u{1}<é\u{2028}".into(), ..Default::default() };
    let json = written("Member", &member);
    assert_eq!(json, "{\"name\":\"a\\\"\\\\\\n\\u0001<é\u{2028}\"}");
    assert_eq!(encode::escape_html(json), r#"{"name":"a\"\\\n\u0001\u003cé\u2028"}"#);
}

#[test]
fn routes_refer_to_existing_messages() {
    assert_eq!(TARGETS.len(), ROUTES.len(), "duplicate path");
    for route in ROUTES {
        for name in [route.request, route.reply] {
            assert!(SCHEMA.find(name).is_some(), "{name}");
        }
    }
}

#[test]
fn nesting_is_limited() {
    let deep = |depth: usize| {
        let open = r#"{"success":[{"request_txn":"#.repeat(depth);
        let close = "}]}".repeat(depth);
        format!("{open}{{}}{close}")
    };
    assert!(read::<pb::TxnRequest>("TxnRequest", &deep(255)).is_ok());
    let error = read::<pb::TxnRequest>("TxnRequest", &deep(3_000)).unwrap_err();
    assert!(error.starts_with("messages are nested more than 514 deep"), "{error}");
    let unknown = format!(r#"{{"unknown":{}{}}}"#, "[".repeat(9_000), "]".repeat(9_000));
    assert_eq!(range(&unknown), Ok(pb::RangeRequest::default()));
}

fn json() -> impl Strategy<Value = String> {
    let word = prop::sample::select(vec![
        "{",
        "}",
        "[",
        "]",
        ",",
        ":",
        "null",
        "true",
        "1",
        "-1",
        "1e5",
        "\"Zm9v\"",
        "\"key\"",
        "\"success\"",
        "\"request_txn\"",
        "\"compare\"",
        "\"lease\"",
        "\"\\u00\"",
        "\"\\ud83d\\ude00\"",
        " ",
        "\n",
        "{\"compare\":[",
        "{\"success\":[{\"request_put\":",
        "\"",
        "\\",
        "é",
        "\u{0}",
    ]);
    prop::collection::vec(word, 0..60).prop_map(|words| words.concat())
}

proptest! {
    /// Any input gives a result whose size is proportional to the input's.
    #[test]
    fn no_body_makes_it_panic(
        text in json(),
        size in 1_usize..9,
        index in 0..SCHEMA.messages.len(),
    ) {
        check(text.as_bytes(), size, index);
    }

    #[test]
    fn no_bytes_make_it_panic(
        text: Vec<u8>,
        size in 1_usize..9,
        index in 0..SCHEMA.messages.len(),
    ) {
        check(&text, size, index);
        let mut json = String::new();
        if encode::encode(&SCHEMA, index, &text, &mut json).is_ok() {
            prop_assert!(json.len() <= 100 + text.len() * 40, "{} of {}", json.len(), text.len());
        }
    }
}

fn check(text: &[u8], size: usize, index: usize) {
    use futures::executor::block_on;
    let pieces: Vec<_> = text.chunks(size).map(Bytes::copy_from_slice).map(Ok).collect();
    let mut values = ObjectReader::new(Box::pin(stream::iter(pieces)), 1 << 10);
    while let Ok(Some(value)) = block_on(values.next()) {
        assert!(value.len() <= text.len());
        if let Ok(wire) = decode::decode(&SCHEMA, index, &value) {
            assert!(wire.len() <= 4 * value.len() + 16, "{} of {}", wire.len(), value.len());
            let mut json = String::new();
            encode::encode(&SCHEMA, index, &wire, &mut json)
                .expect("a decoded message can be encoded");
        }
    }
}
