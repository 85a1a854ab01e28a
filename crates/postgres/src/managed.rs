//! Recognises managed services that report themselves as plain PostgreSQL, and describes their
//! durability.

/// The provider of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Service {
    /// Self-managed or not recognised.
    #[default]
    Unknown,
    /// A commit waits for a majority of the safekeepers; `fsync=off` is by design.
    Neon {
        safekeepers: usize,
    },
    /// The storage keeps six copies in three zones.
    Aurora,
    Rds,
    Azure,
    CloudSql,
    AlloyDb,
}

/// Roles that a service creates. A restored dump can carry them elsewhere, so they determine only
/// the name, never the guarantee.
const ROLES: [(&str, Service); 4] = [
    ("azure_pg_admin", Service::Azure),
    ("cloudsqlsuperuser", Service::CloudSql),
    ("alloydbsuperuser", Service::AlloyDb),
    ("rds_superuser", Service::Rds),
];

impl Service {
    /// The service, by its roles (separated by spaces) and by the safekeepers that Neon's settings
    /// name.
    pub(crate) fn recognise(roles: &str, safekeepers: &str) -> Self {
        if !safekeepers.is_empty() {
            return Self::Neon { safekeepers: safekeepers.split(',').count() };
        }
        let found = ROLES.iter().find(|(role, _)| roles.split(' ').any(|other| other == *role));
        found.map_or(Self::Unknown, |(_, service)| *service)
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "",
            Self::Neon { .. } => "Neon, ",
            Self::Aurora => "Amazon Aurora, ",
            Self::Rds => "Amazon RDS, ",
            Self::Azure => "Azure Database for PostgreSQL, ",
            Self::CloudSql => "Google Cloud SQL, ",
            Self::AlloyDb => "AlloyDB, ",
        }
    }

    /// Describes the storage's own replication, if it certainly survives the loss of a machine.
    pub(crate) const fn copies(self) -> Option<&'static str> {
        match self {
            Self::Neon { safekeepers: 3.. } => Some("a majority of the safekeepers"),
            Self::Aurora => Some("the copies that the storage keeps in three zones"),
            _ => None,
        }
    }

    /// Describes replication that the service may have but that a session cannot detect.
    pub(crate) const fn hidden_copy(self) -> Option<&'static str> {
        match self {
            Self::Rds => Some("a Multi-AZ instance keeps a synchronous copy in a second zone"),
            Self::Azure => Some("a server with high availability has a synchronous standby"),
            Self::CloudSql => {
                Some("an instance with high availability keeps its disk in two zones")
            }
            Self::AlloyDb => Some("AlloyDB keeps its write-ahead log in several zones"),
            Self::Unknown | Self::Neon { .. } | Self::Aurora => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_recognised_by_roles_and_settings() {
        let neon = Service::recognise("", "a:1,b:1,c:1");
        assert_eq!(neon, Service::Neon { safekeepers: 3 });
        assert!(neon.copies().is_some());
        assert_eq!(Service::recognise("", "localhost:5454").copies(), None);
        let azure = Service::recognise("azure_pg_admin", "");
        assert!(azure == Service::Azure && azure.copies().is_none());
        assert_eq!(Service::recognise("", ""), Service::Unknown);
    }
}
