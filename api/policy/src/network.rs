//! IP address ranges, for restricting where callers may connect from.

use std::net::IpAddr;

use derive_more::Display;
use ipnet::IpNet;

/// An address range in CIDR notation, such as `10.0.0.0/8`. Its host bits are always zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub struct IpNetwork(IpNet);

impl IpNetwork {
    /// Parses `10.0.0.0/8`, `2001:db8::/32` or a single address. Returns `None` if it is invalid or has host bits set.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        // Avoid the parser of `IpNet`: it accepts leading zeros, which other tools read as octal.
        let network = match text.split_once('/') {
            Some((address, bits)) => IpNet::new(address.parse().ok()?, bits.parse().ok()?).ok()?,
            None => IpNet::from(text.parse::<IpAddr>().ok()?),
        };
        (network == network.trunc()).then_some(Self(network))
    }

    /// Whether the range contains `address`. An IPv4-mapped address such as `::ffff:10.0.0.1` counts as IPv4.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// Whether the range contains every address of `other`.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_holds_its_addresses_and_no_others() {
        let network = IpNetwork::parse("10.1.0.0/16").unwrap();
        for (address, inside) in [
            ("10.1.0.0", true),
            ("10.1.255.255", true),
            ("::ffff:10.1.2.3", true),
            ("10.2.0.0", false),
            ("a01::", false),
        ] {
            assert_eq!(
                network.contains(address.parse().unwrap()),
                inside,
                "{address}"
            );
        }
        let network = IpNetwork::parse("2001:db8::/32").unwrap();
        assert!(network.contains("2001:db8:1::1".parse().unwrap()));
        assert!(!network.contains("2001:db9::1".parse().unwrap()));
        assert_eq!(
            IpNetwork::parse("10.0.0.1").unwrap().to_string(),
            "10.0.0.1/32"
        );
    }

    #[test]
    fn what_is_no_network_is_refused() {
        for text in [
            "",
            "10.0.0.0/33",
            "10.0.0.1/8",
            "10.0/8",
            "010.0.0.0/8",
            "::/129",
            "a/8",
            "10.0.0.0/-1",
        ] {
            assert!(IpNetwork::parse(text).is_none(), "{text}");
        }
    }
}
