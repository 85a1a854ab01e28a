//! The table of etcd's gRPC methods: service, name, streaming kind and latency label.

use grpc::{Code, MethodKind, Status};
use observe::metrics::MethodName;

macro_rules! methods {
    ($($service:literal {
        $($name:ident $method:literal $kind:ident $($timed:literal)?),* $(,)?
    })*) => {
        /// A method of the API.
        #[allow(missing_docs)]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Method { $($($name),*),* }

        impl Method {
            /// All methods, indexed by discriminant.
            pub const ALL: &[Self] = &[$($(Self::$name),*),*];

            /// The names used in paths and metrics.
            #[must_use]
            pub const fn name(self) -> MethodName {
                match self {
                    $($(Self::$name => MethodName {
                        service: $service,
                        method: $method,
                        kind: MethodKind::$kind,
                        timed: methods!(@timed $($timed)?),
                    }),*),*
                }
            }

            fn find(service: &str, method: &str) -> Result<Self, Missing> {
                match service {
                    $($service => match method {
                        $($method => Ok(Self::$name),)*
                        _ => Err(Missing::Method),
                    },)*
                    _ => Err(Missing::Service),
                }
            }
        }
    };
    (@timed $timed:literal) => { Some($timed) };
    (@timed) => { None };
}

methods! {
    "etcdserverpb.KV" {
        Range "Range" Unary "Range",
        RangeStream "RangeStream" ServerStream,
        Put "Put" Unary "Put",
        DeleteRange "DeleteRange" Unary "DeleteRange",
        Txn "Txn" Unary "Txn",
        Compact "Compact" Unary "Compaction",
    }
    "etcdserverpb.Watch" {
        Watch "Watch" Bidirectional,
    }
    "etcdserverpb.Lease" {
        LeaseGrant "LeaseGrant" Unary "LeaseGrant",
        LeaseRevoke "LeaseRevoke" Unary "LeaseRevoke",
        LeaseKeepAlive "LeaseKeepAlive" Bidirectional,
        LeaseTimeToLive "LeaseTimeToLive" Unary,
        LeaseLeases "LeaseLeases" Unary,
    }
    "etcdserverpb.Cluster" {
        MemberAdd "MemberAdd" Unary,
        MemberRemove "MemberRemove" Unary,
        MemberUpdate "MemberUpdate" Unary,
        MemberList "MemberList" Unary,
        MemberPromote "MemberPromote" Unary,
    }
    "etcdserverpb.Maintenance" {
        Alarm "Alarm" Unary "Alarm",
        Status "Status" Unary,
        Defragment "Defragment" Unary,
        Hash "Hash" Unary,
        HashKv "HashKV" Unary,
        Snapshot "Snapshot" ServerStream,
        MoveLeader "MoveLeader" Unary,
        Downgrade "Downgrade" Unary,
    }
    "etcdserverpb.Auth" {
        AuthEnable "AuthEnable" Unary,
        AuthDisable "AuthDisable" Unary,
        AuthStatus "AuthStatus" Unary,
        Authenticate "Authenticate" Unary,
        UserAdd "UserAdd" Unary,
        UserGet "UserGet" Unary,
        UserList "UserList" Unary,
        UserDelete "UserDelete" Unary,
        UserChangePassword "UserChangePassword" Unary,
        UserGrantRole "UserGrantRole" Unary,
        UserRevokeRole "UserRevokeRole" Unary,
        RoleAdd "RoleAdd" Unary,
        RoleGet "RoleGet" Unary,
        RoleList "RoleList" Unary,
        RoleDelete "RoleDelete" Unary,
        RoleGrantPermission "RoleGrantPermission" Unary,
        RoleRevokePermission "RoleRevokePermission" Unary,
    }
    "v3lockpb.Lock" {
        Lock "Lock" Unary,
        Unlock "Unlock" Unary,
    }
    "v3electionpb.Election" {
        Campaign "Campaign" Unary,
        Proclaim "Proclaim" Unary,
        Leader "Leader" Unary,
        Observe "Observe" ServerStream,
        Resign "Resign" Unary,
    }
    "grpc.health.v1.Health" {
        HealthCheck "Check" Unary,
        HealthList "List" Unary,
        HealthWatch "Watch" ServerStream,
    }
    "meridian.doctor.v1.Doctor" {
        Diagnose "Diagnose" Unary,
    }
    "meridian.timeline.v1.Timeline" {
        Rollback "Rollback" ServerStream,
        RollbackKeys "RollbackKeys" ServerStream,
    }
    "meridian.dashboard.v1.Dashboard" {
        DashboardPage "Page" Unary,
        DashboardCall "Call" Unary,
    }
    "meridian.import.v1.Import" {
        ImportPosition "Position" Unary,
        ImportStep "Step" Unary,
    }
    "meridian.moves.v1.Journal" {
        Move "Move" ServerStream,
    }
}

enum Missing {
    Service,
    Method,
}

impl Method {
    /// Parses `/service/method`.
    ///
    /// # Errors
    /// UNIMPLEMENTED, with grpc-go's message.
    pub fn of_path(path: &str) -> Result<Self, Status> {
        let unimplemented = |text| Status::new(Code::Unimplemented, text);
        let inner = path.strip_prefix('/').unwrap_or(path);
        let (service, method) = inner
            .rsplit_once('/')
            .ok_or_else(|| unimplemented(format!("malformed method name: {path:?}")))?;
        Self::find(service, method).map_err(|missing| {
            unimplemented(match missing {
                Missing::Service => format!("unknown service {service}"),
                Missing::Method => format!("unknown method {method} for service {service}"),
            })
        })
    }

    /// The method's unique name in audit records and policies.
    #[must_use]
    pub const fn audit_name(self) -> &'static str {
        match self {
            Self::HealthCheck => "HealthCheck",
            Self::HealthList => "HealthList",
            Self::HealthWatch => "HealthWatch",
            Self::DashboardPage => "DashboardPage",
            Self::DashboardCall => "DashboardCall",
            Self::ImportPosition => "ImportPosition",
            Self::ImportStep => "ImportStep",
            other => other.name().method,
        }
    }

    /// The internal error for a method dispatched to the wrong handler.
    #[must_use]
    pub fn misrouted(self) -> Status {
        let MethodName { service, method, .. } = self.name();
        Status::new(
            Code::Internal,
            format!("meridian: internal error: no handler for {service}/{method}"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_resolves_to_its_method() {
        for (number, method) in Method::ALL.iter().enumerate() {
            assert_eq!(*method as usize, number);
            let MethodName { service, method: name, .. } = method.name();
            assert_eq!(Method::of_path(&format!("/{service}/{name}")), Ok(*method));
        }
    }

    #[test]
    fn unknown_paths_get_grpc_go_errors() {
        let text = |path| Method::of_path(path).unwrap_err().message.into_owned();
        assert_eq!(text("/a.B/C"), "unknown service a.B");
        assert_eq!(text("/etcdserverpb.KV/Get"), "unknown method Get for service etcdserverpb.KV");
        assert_eq!(text("/KV"), "malformed method name: \"/KV\"");
    }
}
