//! Machine-readable details of a rejected command.

/// Defines a module's `Rejection` enum from a table. Each row has the error message, the variant and its `Details`.
/// If the details depend on the variant's fields, `as PATTERN` binds them.
macro_rules! rejections {
    ($(
        $(#[$text:meta])*
        $variant:ident
        $(($($of:ty),+))?
        $({ $($field:ident: $type:ty),+ $(,)? })?
        $(as $held:pat)? => $details:expr,
    )+) => {
        #[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
        pub enum Rejection {
            $($(#[$text])* $variant $(($($of),+))? $({ $($field: $type),+ })?,)+
        }

        impl Rejection {
            pub fn details(&self) -> $crate::Details {
                match self {
                    $($crate::details::rejections!(@held $variant $($held)?) => $details,)+
                }
            }
        }
    };
    (@held $variant:ident) => { Self::$variant { .. } };
    (@held $variant:ident $held:pat) => { $held };
}
pub(crate) use rejections;

/// Machine-readable description of a rejection.
#[must_use]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Details {
    pub kind: Kind,
    /// Stable reason code, which is part of the API.
    pub reason: &'static str,
    /// The request field that caused the rejection, if any.
    pub field: Option<&'static str>,
}

/// The category of a rejection, which tells the caller how to react.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The command can never succeed unless the caller changes it.
    Invalid,
    NotFound,
    /// The command conflicts with the current state.
    Conflict,
}

impl Kind {
    pub(crate) fn because(self, reason: &'static str) -> Details {
        let (kind, field) = (self, None);
        Details {
            kind,
            reason,
            field,
        }
    }

    pub(crate) fn at(self, field: &'static str, reason: &'static str) -> Details {
        let (kind, field) = (self, Some(field));
        Details {
            kind,
            reason,
            field,
        }
    }
}
