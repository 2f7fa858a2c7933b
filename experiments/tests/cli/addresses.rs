//! The addresses that `tidemark measure` takes.

use tidemark::store::Address;

#[test]
fn an_address_has_defaults_and_hides_its_password() {
    for (text, shown) in [
        ("redis://localhost", "redis://localhost:6379"),
        ("redis://:s3cr3t@10.0.0.1:7000/", "redis://10.0.0.1:7000"),
        ("redis://:a;pwd=b@host", "redis://host:6379"),
        ("redis://::1:7000", "redis://::1:7000"),
        ("etcd://[::1]", "etcd://[::1]:2379"),
        ("grpc://me:pa@ss@host:1", "grpc://host:1"),
        ("postgres://me:pass@host/shop", "postgres://host:5432/shop"),
    ] {
        let address: Address = text.parse().unwrap();
        assert_eq!(format!("{address} {address:?}"), format!("{shown} {shown}"));
    }
    for (text, wants_tls) in [
        ("redis://host", false),
        ("rediss://host", true),
        ("postgres://host/shop?sslmode=prefer", false),
        ("postgres://host/shop?sslmode=verify-full", true),
        ("mysql://host/shop?ssl-mode=REQUIRED", true),
    ] {
        let address: Address = text.parse().unwrap();
        assert_eq!(address.wants_tls(), wants_tls, "{text}");
    }
    let address: Address = "redis://me:a%40b%3A@host".parse().unwrap();
    assert_eq!(address.user(), Some("me"));
    assert_eq!(address.password("NOT_SET").as_deref(), Some("a@b:"));
}

/// If this fails, a password may end up in a log.
#[test]
fn a_wrong_address_is_refused_without_its_password() {
    for (text, part) in [
        ("127.0.0.1:6379", "redis, etcd, postgres, mysql, grpc"),
        ("mongodb://me:s3cr3t@host", "does not begin"),
        ("host=db port=5432 password=s3cr3t", "does not begin"),
        ("jdbc:mysql://host/shop?password=s3cr3t", "does not begin"),
        ("me:s3cr3t@tcp(host)/shop", "does not begin"),
        ("s3cr3t", "does not begin"),
        ("redis://me:s3cr3t@host:x", "has no valid port"),
        ("redis://me:s3cr3t", "has no valid port"),
        ("redis://me:s3cr3t:6379", "is not a host"),
        ("redis://host?password=s3cr3t", "before the host"),
        ("redis://host,password=s3cr3t", "before the host"),
        ("redis://host?auth=s3cr3t", "unsupported option"),
        (
            "postgres://host/shop?user=me&password=a@s3cr3t",
            "before the host",
        ),
        ("postgres://host/shop password=s3cr3t", "before the host"),
        (
            "postgres://host/shop?sslpassword=s3cr3t",
            "unsupported option",
        ),
        ("mysql://host/shop;Pwd=s3cr3t", "before the host"),
        ("redis://host:0", "has no valid port"),
        ("redis://", "is not a host"),
        ("redis://host/3", "is not a host"),
        ("mysql://host/shop?ssl=1", "has an unsupported option"),
    ] {
        let error = text.parse::<Address>().unwrap_err();
        assert!(error.contains(part) && !error.contains("s3cr3t"), "{error}");
    }
}
