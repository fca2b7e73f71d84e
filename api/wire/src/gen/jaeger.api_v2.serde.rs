impl serde::Serialize for OperationSamplingStrategy {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        use serde::ser::SerializeStruct;
        let mut len = 0;
        if true {
            len += 1;
        }
        if true {
            len += 1;
        }
        let mut struct_ser = serializer.serialize_struct("jaeger.api_v2.OperationSamplingStrategy", len)?;
        if true {
            struct_ser.serialize_field("operation", &self.operation)?;
        }
        if let Some(v) = self.probabilistic_sampling.as_ref() {
            struct_ser.serialize_field("probabilisticSampling", v)?;
        }
        struct_ser.end()
    }
}
impl<'de> serde::Deserialize<'de> for OperationSamplingStrategy {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "operation",
            "probabilisticSampling",
        ];

        #[allow(clippy::enum_variant_names)]
        enum GeneratedField {
            Operation,
            ProbabilisticSampling,
        }
        impl<'de> serde::Deserialize<'de> for GeneratedField {
            fn deserialize<D>(deserializer: D) -> std::result::Result<GeneratedField, D::Error>
            where
                D: serde::Deserializer<'de>,
            {
                struct GeneratedVisitor;

                impl serde::de::Visitor<'_> for GeneratedVisitor {
                    type Value = GeneratedField;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        write!(formatter, "expected one of: {:?}", &FIELDS)
                    }

                    #[allow(unused_variables)]
                    fn visit_str<E>(self, value: &str) -> std::result::Result<GeneratedField, E>
                    where
                        E: serde::de::Error,
                    {
                        match value {
                            "operation" => Ok(GeneratedField::Operation),
                            "probabilisticSampling" => Ok(GeneratedField::ProbabilisticSampling),
                            _ => Err(serde::de::Error::unknown_field(value, FIELDS)),
                        }
                    }
                }
                deserializer.deserialize_identifier(GeneratedVisitor)
            }
        }
        struct GeneratedVisitor;
        impl<'de> serde::de::Visitor<'de> for GeneratedVisitor {
            type Value = OperationSamplingStrategy;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("struct jaeger.api_v2.OperationSamplingStrategy")
            }

            fn visit_map<V>(self, mut map_: V) -> std::result::Result<OperationSamplingStrategy, V::Error>
                where
                    V: serde::de::MapAccess<'de>,
            {
                let mut operation__ = None;
                let mut probabilistic_sampling__ = None;
                while let Some(k) = map_.next_key()? {
                    match k {
                        GeneratedField::Operation => {
                            if operation__.is_some() {
                                return Err(serde::de::Error::duplicate_field("operation"));
                            }
                            operation__ = Some(map_.next_value()?);
                        }
                        GeneratedField::ProbabilisticSampling => {
                            if probabilistic_sampling__.is_some() {
                                return Err(serde::de::Error::duplicate_field("probabilisticSampling"));
                            }
                            probabilistic_sampling__ = map_.next_value()?;
                        }
                    }
                }
                Ok(OperationSamplingStrategy {
                    operation: operation__.unwrap_or_default(),
                    probabilistic_sampling: probabilistic_sampling__,
                })
            }
        }
        deserializer.deserialize_struct("jaeger.api_v2.OperationSamplingStrategy", FIELDS, GeneratedVisitor)
    }
}
impl serde::Serialize for PerOperationSamplingStrategies {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        use serde::ser::SerializeStruct;
        let mut len = 0;
        if true {
            len += 1;
        }
        if true {
            len += 1;
        }
        if true {
            len += 1;
        }
        let mut struct_ser = serializer.serialize_struct("jaeger.api_v2.PerOperationSamplingStrategies", len)?;
        if true {
            struct_ser.serialize_field("defaultSamplingProbability", &self.default_sampling_probability)?;
        }
        if true {
            struct_ser.serialize_field("defaultLowerBoundTracesPerSecond", &self.default_lower_bound_traces_per_second)?;
        }
        if true {
            struct_ser.serialize_field("perOperationStrategies", &self.per_operation_strategies)?;
        }
        struct_ser.end()
    }
}
impl<'de> serde::Deserialize<'de> for PerOperationSamplingStrategies {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "defaultSamplingProbability",
            "defaultLowerBoundTracesPerSecond",
            "perOperationStrategies",
        ];

        #[allow(clippy::enum_variant_names)]
        enum GeneratedField {
            DefaultSamplingProbability,
            DefaultLowerBoundTracesPerSecond,
            PerOperationStrategies,
        }
        impl<'de> serde::Deserialize<'de> for GeneratedField {
            fn deserialize<D>(deserializer: D) -> std::result::Result<GeneratedField, D::Error>
            where
                D: serde::Deserializer<'de>,
            {
                struct GeneratedVisitor;

                impl serde::de::Visitor<'_> for GeneratedVisitor {
                    type Value = GeneratedField;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        write!(formatter, "expected one of: {:?}", &FIELDS)
                    }

                    #[allow(unused_variables)]
                    fn visit_str<E>(self, value: &str) -> std::result::Result<GeneratedField, E>
                    where
                        E: serde::de::Error,
                    {
                        match value {
                            "defaultSamplingProbability" => Ok(GeneratedField::DefaultSamplingProbability),
                            "defaultLowerBoundTracesPerSecond" => Ok(GeneratedField::DefaultLowerBoundTracesPerSecond),
                            "perOperationStrategies" => Ok(GeneratedField::PerOperationStrategies),
                            _ => Err(serde::de::Error::unknown_field(value, FIELDS)),
                        }
                    }
                }
                deserializer.deserialize_identifier(GeneratedVisitor)
            }
        }
        struct GeneratedVisitor;
        impl<'de> serde::de::Visitor<'de> for GeneratedVisitor {
            type Value = PerOperationSamplingStrategies;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("struct jaeger.api_v2.PerOperationSamplingStrategies")
            }

            fn visit_map<V>(self, mut map_: V) -> std::result::Result<PerOperationSamplingStrategies, V::Error>
                where
                    V: serde::de::MapAccess<'de>,
            {
                let mut default_sampling_probability__ = None;
                let mut default_lower_bound_traces_per_second__ = None;
                let mut per_operation_strategies__ = None;
                while let Some(k) = map_.next_key()? {
                    match k {
                        GeneratedField::DefaultSamplingProbability => {
                            if default_sampling_probability__.is_some() {
                                return Err(serde::de::Error::duplicate_field("defaultSamplingProbability"));
                            }
                            default_sampling_probability__ = 
                                Some(map_.next_value::<::pbjson::private::NumberDeserialize<_>>()?.0)
                            ;
                        }
                        GeneratedField::DefaultLowerBoundTracesPerSecond => {
                            if default_lower_bound_traces_per_second__.is_some() {
                                return Err(serde::de::Error::duplicate_field("defaultLowerBoundTracesPerSecond"));
                            }
                            default_lower_bound_traces_per_second__ = 
                                Some(map_.next_value::<::pbjson::private::NumberDeserialize<_>>()?.0)
                            ;
                        }
                        GeneratedField::PerOperationStrategies => {
                            if per_operation_strategies__.is_some() {
                                return Err(serde::de::Error::duplicate_field("perOperationStrategies"));
                            }
                            per_operation_strategies__ = Some(map_.next_value()?);
                        }
                    }
                }
                Ok(PerOperationSamplingStrategies {
                    default_sampling_probability: default_sampling_probability__.unwrap_or_default(),
                    default_lower_bound_traces_per_second: default_lower_bound_traces_per_second__.unwrap_or_default(),
                    per_operation_strategies: per_operation_strategies__.unwrap_or_default(),
                })
            }
        }
        deserializer.deserialize_struct("jaeger.api_v2.PerOperationSamplingStrategies", FIELDS, GeneratedVisitor)
    }
}
impl serde::Serialize for ProbabilisticSamplingStrategy {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        use serde::ser::SerializeStruct;
        let mut len = 0;
        if true {
            len += 1;
        }
        let mut struct_ser = serializer.serialize_struct("jaeger.api_v2.ProbabilisticSamplingStrategy", len)?;
        if true {
            struct_ser.serialize_field("samplingRate", &self.sampling_rate)?;
        }
        struct_ser.end()
    }
}
impl<'de> serde::Deserialize<'de> for ProbabilisticSamplingStrategy {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "samplingRate",
        ];

        #[allow(clippy::enum_variant_names)]
        enum GeneratedField {
            SamplingRate,
        }
        impl<'de> serde::Deserialize<'de> for GeneratedField {
            fn deserialize<D>(deserializer: D) -> std::result::Result<GeneratedField, D::Error>
            where
                D: serde::Deserializer<'de>,
            {
                struct GeneratedVisitor;

                impl serde::de::Visitor<'_> for GeneratedVisitor {
                    type Value = GeneratedField;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        write!(formatter, "expected one of: {:?}", &FIELDS)
                    }

                    #[allow(unused_variables)]
                    fn visit_str<E>(self, value: &str) -> std::result::Result<GeneratedField, E>
                    where
                        E: serde::de::Error,
                    {
                        match value {
                            "samplingRate" => Ok(GeneratedField::SamplingRate),
                            _ => Err(serde::de::Error::unknown_field(value, FIELDS)),
                        }
                    }
                }
                deserializer.deserialize_identifier(GeneratedVisitor)
            }
        }
        struct GeneratedVisitor;
        impl<'de> serde::de::Visitor<'de> for GeneratedVisitor {
            type Value = ProbabilisticSamplingStrategy;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("struct jaeger.api_v2.ProbabilisticSamplingStrategy")
            }

            fn visit_map<V>(self, mut map_: V) -> std::result::Result<ProbabilisticSamplingStrategy, V::Error>
                where
                    V: serde::de::MapAccess<'de>,
            {
                let mut sampling_rate__ = None;
                while let Some(k) = map_.next_key()? {
                    match k {
                        GeneratedField::SamplingRate => {
                            if sampling_rate__.is_some() {
                                return Err(serde::de::Error::duplicate_field("samplingRate"));
                            }
                            sampling_rate__ = 
                                Some(map_.next_value::<::pbjson::private::NumberDeserialize<_>>()?.0)
                            ;
                        }
                    }
                }
                Ok(ProbabilisticSamplingStrategy {
                    sampling_rate: sampling_rate__.unwrap_or_default(),
                })
            }
        }
        deserializer.deserialize_struct("jaeger.api_v2.ProbabilisticSamplingStrategy", FIELDS, GeneratedVisitor)
    }
}
impl serde::Serialize for RateLimitingSamplingStrategy {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        use serde::ser::SerializeStruct;
        let mut len = 0;
        if true {
            len += 1;
        }
        let mut struct_ser = serializer.serialize_struct("jaeger.api_v2.RateLimitingSamplingStrategy", len)?;
        if true {
            struct_ser.serialize_field("maxTracesPerSecond", &self.max_traces_per_second)?;
        }
        struct_ser.end()
    }
}
impl<'de> serde::Deserialize<'de> for RateLimitingSamplingStrategy {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "maxTracesPerSecond",
        ];

        #[allow(clippy::enum_variant_names)]
        enum GeneratedField {
            MaxTracesPerSecond,
        }
        impl<'de> serde::Deserialize<'de> for GeneratedField {
            fn deserialize<D>(deserializer: D) -> std::result::Result<GeneratedField, D::Error>
            where
                D: serde::Deserializer<'de>,
            {
                struct GeneratedVisitor;

                impl serde::de::Visitor<'_> for GeneratedVisitor {
                    type Value = GeneratedField;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        write!(formatter, "expected one of: {:?}", &FIELDS)
                    }

                    #[allow(unused_variables)]
                    fn visit_str<E>(self, value: &str) -> std::result::Result<GeneratedField, E>
                    where
                        E: serde::de::Error,
                    {
                        match value {
                            "maxTracesPerSecond" => Ok(GeneratedField::MaxTracesPerSecond),
                            _ => Err(serde::de::Error::unknown_field(value, FIELDS)),
                        }
                    }
                }
                deserializer.deserialize_identifier(GeneratedVisitor)
            }
        }
        struct GeneratedVisitor;
        impl<'de> serde::de::Visitor<'de> for GeneratedVisitor {
            type Value = RateLimitingSamplingStrategy;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("struct jaeger.api_v2.RateLimitingSamplingStrategy")
            }

            fn visit_map<V>(self, mut map_: V) -> std::result::Result<RateLimitingSamplingStrategy, V::Error>
                where
                    V: serde::de::MapAccess<'de>,
            {
                let mut max_traces_per_second__ = None;
                while let Some(k) = map_.next_key()? {
                    match k {
                        GeneratedField::MaxTracesPerSecond => {
                            if max_traces_per_second__.is_some() {
                                return Err(serde::de::Error::duplicate_field("maxTracesPerSecond"));
                            }
                            max_traces_per_second__ = 
                                Some(map_.next_value::<::pbjson::private::NumberDeserialize<_>>()?.0)
                            ;
                        }
                    }
                }
                Ok(RateLimitingSamplingStrategy {
                    max_traces_per_second: max_traces_per_second__.unwrap_or_default(),
                })
            }
        }
        deserializer.deserialize_struct("jaeger.api_v2.RateLimitingSamplingStrategy", FIELDS, GeneratedVisitor)
    }
}
impl serde::Serialize for SamplingStrategyParameters {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        use serde::ser::SerializeStruct;
        let mut len = 0;
        if true {
            len += 1;
        }
        let mut struct_ser = serializer.serialize_struct("jaeger.api_v2.SamplingStrategyParameters", len)?;
        if true {
            struct_ser.serialize_field("serviceName", &self.service_name)?;
        }
        struct_ser.end()
    }
}
impl<'de> serde::Deserialize<'de> for SamplingStrategyParameters {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "serviceName",
        ];

        #[allow(clippy::enum_variant_names)]
        enum GeneratedField {
            ServiceName,
        }
        impl<'de> serde::Deserialize<'de> for GeneratedField {
            fn deserialize<D>(deserializer: D) -> std::result::Result<GeneratedField, D::Error>
            where
                D: serde::Deserializer<'de>,
            {
                struct GeneratedVisitor;

                impl serde::de::Visitor<'_> for GeneratedVisitor {
                    type Value = GeneratedField;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        write!(formatter, "expected one of: {:?}", &FIELDS)
                    }

                    #[allow(unused_variables)]
                    fn visit_str<E>(self, value: &str) -> std::result::Result<GeneratedField, E>
                    where
                        E: serde::de::Error,
                    {
                        match value {
                            "serviceName" => Ok(GeneratedField::ServiceName),
                            _ => Err(serde::de::Error::unknown_field(value, FIELDS)),
                        }
                    }
                }
                deserializer.deserialize_identifier(GeneratedVisitor)
            }
        }
        struct GeneratedVisitor;
        impl<'de> serde::de::Visitor<'de> for GeneratedVisitor {
            type Value = SamplingStrategyParameters;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("struct jaeger.api_v2.SamplingStrategyParameters")
            }

            fn visit_map<V>(self, mut map_: V) -> std::result::Result<SamplingStrategyParameters, V::Error>
                where
                    V: serde::de::MapAccess<'de>,
            {
                let mut service_name__ = None;
                while let Some(k) = map_.next_key()? {
                    match k {
                        GeneratedField::ServiceName => {
                            if service_name__.is_some() {
                                return Err(serde::de::Error::duplicate_field("serviceName"));
                            }
                            service_name__ = Some(map_.next_value()?);
                        }
                    }
                }
                Ok(SamplingStrategyParameters {
                    service_name: service_name__.unwrap_or_default(),
                })
            }
        }
        deserializer.deserialize_struct("jaeger.api_v2.SamplingStrategyParameters", FIELDS, GeneratedVisitor)
    }
}
impl serde::Serialize for SamplingStrategyResponse {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        use serde::ser::SerializeStruct;
        let mut len = 0;
        if true {
            len += 1;
        }
        if true {
            len += 1;
        }
        if true {
            len += 1;
        }
        if true {
            len += 1;
        }
        let mut struct_ser = serializer.serialize_struct("jaeger.api_v2.SamplingStrategyResponse", len)?;
        if true {
            let v = SamplingStrategyType::try_from(self.strategy_type)
                .map_err(|_| serde::ser::Error::custom(format!("Invalid variant {}", self.strategy_type)))?;
            struct_ser.serialize_field("strategyType", &v)?;
        }
        if let Some(v) = self.probabilistic_sampling.as_ref() {
            struct_ser.serialize_field("probabilisticSampling", v)?;
        }
        if let Some(v) = self.rate_limiting_sampling.as_ref() {
            struct_ser.serialize_field("rateLimitingSampling", v)?;
        }
        if let Some(v) = self.operation_sampling.as_ref() {
            struct_ser.serialize_field("operationSampling", v)?;
        }
        struct_ser.end()
    }
}
impl<'de> serde::Deserialize<'de> for SamplingStrategyResponse {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "strategyType",
            "probabilisticSampling",
            "rateLimitingSampling",
            "operationSampling",
        ];

        #[allow(clippy::enum_variant_names)]
        enum GeneratedField {
            StrategyType,
            ProbabilisticSampling,
            RateLimitingSampling,
            OperationSampling,
        }
        impl<'de> serde::Deserialize<'de> for GeneratedField {
            fn deserialize<D>(deserializer: D) -> std::result::Result<GeneratedField, D::Error>
            where
                D: serde::Deserializer<'de>,
            {
                struct GeneratedVisitor;

                impl serde::de::Visitor<'_> for GeneratedVisitor {
                    type Value = GeneratedField;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        write!(formatter, "expected one of: {:?}", &FIELDS)
                    }

                    #[allow(unused_variables)]
                    fn visit_str<E>(self, value: &str) -> std::result::Result<GeneratedField, E>
                    where
                        E: serde::de::Error,
                    {
                        match value {
                            "strategyType" => Ok(GeneratedField::StrategyType),
                            "probabilisticSampling" => Ok(GeneratedField::ProbabilisticSampling),
                            "rateLimitingSampling" => Ok(GeneratedField::RateLimitingSampling),
                            "operationSampling" => Ok(GeneratedField::OperationSampling),
                            _ => Err(serde::de::Error::unknown_field(value, FIELDS)),
                        }
                    }
                }
                deserializer.deserialize_identifier(GeneratedVisitor)
            }
        }
        struct GeneratedVisitor;
        impl<'de> serde::de::Visitor<'de> for GeneratedVisitor {
            type Value = SamplingStrategyResponse;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("struct jaeger.api_v2.SamplingStrategyResponse")
            }

            fn visit_map<V>(self, mut map_: V) -> std::result::Result<SamplingStrategyResponse, V::Error>
                where
                    V: serde::de::MapAccess<'de>,
            {
                let mut strategy_type__ = None;
                let mut probabilistic_sampling__ = None;
                let mut rate_limiting_sampling__ = None;
                let mut operation_sampling__ = None;
                while let Some(k) = map_.next_key()? {
                    match k {
                        GeneratedField::StrategyType => {
                            if strategy_type__.is_some() {
                                return Err(serde::de::Error::duplicate_field("strategyType"));
                            }
                            strategy_type__ = Some(map_.next_value::<SamplingStrategyType>()? as i32);
                        }
                        GeneratedField::ProbabilisticSampling => {
                            if probabilistic_sampling__.is_some() {
                                return Err(serde::de::Error::duplicate_field("probabilisticSampling"));
                            }
                            probabilistic_sampling__ = map_.next_value()?;
                        }
                        GeneratedField::RateLimitingSampling => {
                            if rate_limiting_sampling__.is_some() {
                                return Err(serde::de::Error::duplicate_field("rateLimitingSampling"));
                            }
                            rate_limiting_sampling__ = map_.next_value()?;
                        }
                        GeneratedField::OperationSampling => {
                            if operation_sampling__.is_some() {
                                return Err(serde::de::Error::duplicate_field("operationSampling"));
                            }
                            operation_sampling__ = map_.next_value()?;
                        }
                    }
                }
                Ok(SamplingStrategyResponse {
                    strategy_type: strategy_type__.unwrap_or_default(),
                    probabilistic_sampling: probabilistic_sampling__,
                    rate_limiting_sampling: rate_limiting_sampling__,
                    operation_sampling: operation_sampling__,
                })
            }
        }
        deserializer.deserialize_struct("jaeger.api_v2.SamplingStrategyResponse", FIELDS, GeneratedVisitor)
    }
}
impl serde::Serialize for SamplingStrategyType {
    #[allow(deprecated)]
    fn serialize<S>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error>
    where
        S: serde::Serializer,
    {
        let variant = match self {
            Self::Probabilistic => "PROBABILISTIC",
            Self::RateLimiting => "RATE_LIMITING",
        };
        serializer.serialize_str(variant)
    }
}
impl<'de> serde::Deserialize<'de> for SamplingStrategyType {
    #[allow(deprecated)]
    fn deserialize<D>(deserializer: D) -> std::result::Result<Self, D::Error>
    where
        D: serde::Deserializer<'de>,
    {
        const FIELDS: &[&str] = &[
            "PROBABILISTIC",
            "RATE_LIMITING",
        ];

        struct GeneratedVisitor;

        impl serde::de::Visitor<'_> for GeneratedVisitor {
            type Value = SamplingStrategyType;

            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(formatter, "expected one of: {:?}", &FIELDS)
            }

            fn visit_i64<E>(self, v: i64) -> std::result::Result<Self::Value, E>
            where
                E: serde::de::Error,
            {
                i32::try_from(v)
                    .ok()
                    .and_then(|x| x.try_into().ok())
                    .ok_or_else(|| {
                        serde::de::Error::invalid_value(serde::de::Unexpected::Signed(v), &self)
                    })
            }

            fn visit_u64<E>(self, v: u64) -> std::result::Result<Self::Value, E>
            where
                E: serde::de::Error,
            {
                i32::try_from(v)
                    .ok()
                    .and_then(|x| x.try_into().ok())
                    .ok_or_else(|| {
                        serde::de::Error::invalid_value(serde::de::Unexpected::Unsigned(v), &self)
                    })
            }

            fn visit_str<E>(self, value: &str) -> std::result::Result<Self::Value, E>
            where
                E: serde::de::Error,
            {
                match value {
                    "PROBABILISTIC" => Ok(SamplingStrategyType::Probabilistic),
                    "RATE_LIMITING" => Ok(SamplingStrategyType::RateLimiting),
                    _ => Err(serde::de::Error::unknown_variant(value, FIELDS)),
                }
            }
        }
        deserializer.deserialize_any(GeneratedVisitor)
    }
}
