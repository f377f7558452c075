//! A range of IP addresses in CIDR notation.

use ipnet::IpNet;
use std::net::IpAddr;
use std::str::FromStr;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Network(IpNet);

impl Network {
    /// A port that listens on `[::]` sees IPv4 clients at mapped addresses, which count as IPv4 here.
    pub(super) fn contains(self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!(
                "aws:SourceIp must be an address or a range such as 192.0.2.0/24 or 2001:db8::/32, not {text:?}"
            )
        };
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(bits)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        // A range of mapped addresses would match no client, so its `Deny` would protect nothing.
        if address != address.to_canonical() {
            return Err(invalid());
        }
        let Some(bits) = bits else { return Ok(Self(address.into())) };
        let bits = bits.parse().map_err(|_| invalid())?;
        IpNet::new(address, bits).map(Self).map_err(|_| invalid())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_contains_the_addresses_with_its_prefix() {
        for (network, address, is_inside) in [
            ("10.1.2.3/23", "10.1.3.255", true),
            ("10.1.2.3/23", "10.1.4.0", false),
            ("10.1.2.3", "::ffff:10.1.2.3", true),
            ("10.1.2.3", "10.1.2.2", false),
            ("0.0.0.0/0", "255.0.0.1", true),
            ("0.0.0.0/0", "::1", false),
            ("2001:db8::/32", "2001:db8:ffff::1", true),
            ("2001:db8::/32", "2001:db9::", false),
        ] {
            let found = network.parse::<Network>().unwrap().contains(address.parse().unwrap());
            assert_eq!(found, is_inside, "{address} in {network}");
        }
        for text in ["", "10.0.0.0/33", "10.0.0.0/", "10.0.0", "::ffff:10.0.0.0/104", "localhost"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }
}
