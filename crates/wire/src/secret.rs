//! `Debug` for messages that contain a password or token: only the user name is printed.

use std::fmt;

use super::etcdserverpb as pb;

macro_rules! hide {
    ($($message:ident $($label:ident)?),* $(,)?) => {
        $(impl fmt::Debug for pb::$message {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($message))
                    $(.field(stringify!($label), &self.$label))?
                    .finish_non_exhaustive()
            }
        })*
    };
}

hide!(
    AuthenticateRequest name,
    AuthenticateResponse,
    AuthUserAddRequest name,
    AuthUserChangePasswordRequest name,
);
