//! Conversions between an enum and what its variants hold.

/// Implements `From` and `TryFrom` between an enum and the values of some of its variants. The
/// first variant holds nothing and corresponds to `()`. The error is for a value of another
/// variant.
#[macro_export]
macro_rules! variants {
    ($enum:ident, $error:ty = $other:expr; $unit:ident $($kind:ident($value:ty))*) => {
        impl From<()> for $enum {
            fn from((): ()) -> Self {
                Self::$unit
            }
        }

        impl TryFrom<$enum> for () {
            type Error = $error;

            fn try_from(value: $enum) -> Result<Self, $error> {
                match value {
                    $enum::$unit => Ok(()),
                    _ => Err($other),
                }
            }
        }

        $(
            impl From<$value> for $enum {
                fn from(value: $value) -> Self {
                    Self::$kind(value)
                }
            }

            impl TryFrom<$enum> for $value {
                type Error = $error;

                fn try_from(value: $enum) -> Result<Self, $error> {
                    match value {
                        $enum::$kind(value) => Ok(value),
                        _ => Err($other),
                    }
                }
            }
        )*
    };
}

/// Defines an enum with one variant for each request struct, and the conversions into it.
macro_rules! request_enum {
    ($(#[$doc:meta])* $enum:ident: $($kind:ident($request:ty),)*) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $enum {
            $(
                #[doc = concat!("See [`", stringify!($request), "`].")]
                $kind($request),
            )*
        }

        kinds!($enum: $($kind)*);

        $(
            impl From<$request> for $enum {
                fn from(request: $request) -> Self {
                    Self::$kind(request)
                }
            }
        )*
    };
}
