//! Declares each metric's name and help text beside its field.

/// Declares a struct with a private method `register_fields(&self, &mut Registry)`.
///
/// The method registers each field that has the attribute `#[metric("name", "Help text")]`, and skips the others.
#[macro_export]
macro_rules! metrics {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $Struct:ident {
            $(
                $(#[doc = $doc:literal])*
                $(#[metric($name:literal, $help:literal)])?
                $field_visibility:vis $field:ident: $Type:ty,
            )+
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $Struct {
            $($(#[doc = $doc])* $field_visibility $field: $Type,)+
        }

        impl $Struct {
            fn register_fields(&self, registry: &mut ::prometheus_client::registry::Registry) {
                $($(registry.register($name, $help, self.$field.clone());)?)+
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use prometheus_client::metrics::counter::Counter;
    use prometheus_client::registry::Registry;

    metrics! {
        #[derive(Default)]
        struct Metrics {
            /// A field can also have a comment.
            #[metric("requests", "Requests received")]
            requests: Counter,
            internal: Counter,
        }
    }

    #[test]
    fn only_fields_with_the_attribute_are_registered() {
        let (metrics, mut registry) = (Metrics::default(), Registry::default());
        metrics.register_fields(&mut registry);
        metrics.requests.inc_by(2);
        metrics.internal.inc();
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        assert_eq!(
            text,
            "# HELP requests Requests received.\n# TYPE requests counter\nrequests_total 2\n# EOF\n"
        );
    }
}
