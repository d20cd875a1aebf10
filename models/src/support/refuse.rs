//! How settings say what is wrong with them: "field: complaint".

/// Ends a check with this complaint if the condition holds.
macro_rules! refuse {
    ($wrong:expr, $($complaint:tt)+) => {
        if $wrong {
            return Err(format!($($complaint)+));
        }
    };
}

pub(crate) use refuse;
