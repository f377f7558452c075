//! The subject of a certificate, which names a user: its common name for etcd's clients, all of it for ZooKeeper's.

use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::prelude::{AttributeTypeAndValue, X509Name};

/// The names of attributes that RFC 2253 knows, by their identifiers.
const ATTRIBUTES: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// Returns the last common name, as Go does; `None` if there is none.
pub(crate) fn common_name(subject: &X509Name<'_>) -> Option<String> {
    text(subject.iter_common_name().last()?).filter(|name| !name.is_empty())
}

/// Returns the subject as Java writes it (RFC 2253), which ZooKeeper's ACLs contain.
pub(crate) fn distinguished_name(subject: &X509Name<'_>) -> Option<String> {
    let mut names = Vec::new();
    for name in subject.iter_rdn() {
        names.push(name.iter().map(attribute_text).collect::<Option<Vec<_>>>()?.join("+"));
    }
    // The last one comes first.
    names.reverse();
    Some(names.join(","))
}

fn attribute_text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let kind = attribute.attr_type().to_id_string();
    let name = ATTRIBUTES.iter().find(|(identifier, _)| *identifier == kind);
    Some(match (name, text(attribute)) {
        (Some((_, name)), Some(text)) => format!("{name}={}", escaped(&text)),
        _ => format!("{kind}=#{}", hex::encode(attribute.attr_value().to_der_vec().ok()?)),
    })
}

fn text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = attribute.attr_value();
    match value.tag() {
        // Windows writes names beyond ASCII in this form.
        Tag::BmpString => value.clone().bmpstring().ok().map(|text| text.string()),
        _ => String::from_utf8(value.data.to_vec()).ok(),
    }
}

/// Escapes what has a meaning in a distinguished name.
fn escaped(text: &str) -> String {
    let last = text.chars().count().saturating_sub(1);
    let escape = |(at, letter): (usize, char)| {
        let is_special = matches!(letter, ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\')
            || letter == ' ' && (at == 0 || at == last);
        [is_special.then_some('\\'), Some(letter)].into_iter().flatten()
    };
    text.chars().enumerate().flat_map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Certificate;
    use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair};

    fn certificate(names: &[(DnType, impl Into<DnValue> + Clone)]) -> Certificate {
        let mut params = CertificateParams::new(vec!["host".to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        for (kind, name) in names {
            params.distinguished_name.push(kind.clone(), name.clone());
        }
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec().into()
    }

    #[test]
    fn the_whole_subject_is_as_java_writes_it() {
        let all = [
            (DnType::CountryName, "DE"),
            (DnType::OrganizationName, "Synod, Inc."),
            (DnType::CommonName, "ann+1"),
        ];
        let expected = r"CN=ann\+1,O=Synod\, Inc.,C=DE";
        assert_eq!(certificate(&all).subject().as_deref(), Some(expected));
        assert_eq!(escaped(" #a=b c "), r"\ \#a\=b c\ ");
    }

    #[test]
    fn an_attribute_without_a_name_has_numbers() {
        // An e-mail address, as OpenSSL puts it there.
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        let subject = certificate(&[(email, "a@b"), (DnType::CommonName, "ann")]).subject();
        assert_eq!(subject.as_deref(), Some("CN=ann,1.2.840.113549.1.9.1=#0c03614062"));
    }

    #[test]
    fn the_common_name_is_found_among_others() {
        let all = [
            (DnType::OrganizationName, "Synod"),
            (DnType::CommonName, "änn"),
            (DnType::CountryName, "DE"),
        ];
        assert_eq!(certificate(&all).common_name().as_deref(), Some("änn"));
        assert_eq!(certificate(&all[..1]).common_name(), None);
        assert_eq!(certificate(&[(DnType::CommonName, "")]).common_name(), None);
    }

    #[test]
    fn a_name_in_utf_16_is_decoded() {
        let name = DnValue::BmpString("änn".try_into().unwrap());
        let certificate = certificate(&[(DnType::CommonName, name)]);
        assert_eq!(certificate.common_name().as_deref(), Some("änn"));
    }
}
