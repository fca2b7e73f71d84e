/// Declares an enum whose variants have string names, as in `named! { pub enum Colour { Red => "red", … } }`.
///
/// It also generates the method `name` and the constant `ALL`.
#[macro_export]
macro_rules! named {
    (
        $(#[$about:meta])*
        $seen:vis enum $Enum:ident {
            $($(#[$each:meta])* $variant:ident $(= $number:literal)? => $name:literal,)+
        }
    ) => {
        $(#[$about])*
        $seen enum $Enum {
            $($(#[$each])* $variant $(= $number)?,)+
        }

        impl $Enum {
            /// All variants, in declaration order.
            $seen const ALL: [Self; [$($name),+].len()] = [$(Self::$variant),+];

            #[must_use]
            $seen const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}
