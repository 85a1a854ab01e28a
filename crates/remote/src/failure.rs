//! Why a member gave no response, and what to do about it. Every subcommand prints these sentences.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use basics::{without_controls, without_error_numbers};
use tls::{Cause, VerifyError};
use wire::grpc::{Code, client};

/// The reason why a request has no response. It is displayed as its problem and its remedy, which
/// say "this address", so print the endpoint before it.
#[derive(Debug)]
pub enum Failure {
    /// The host's name does not resolve.
    UnknownHost,
    /// The connection was refused, or the Unix socket does not exist.
    NotListening,
    /// No connection was made within this time.
    NotConnected(Duration),
    /// A connection was made, on which nothing arrived within this time.
    Silent(Duration),
    /// The server closed the connection without a response.
    Closed,
    /// The endpoint is `http://`, and the server has TLS.
    NeedsTls,
    /// The endpoint is `https://`, and the server has no TLS.
    LacksTls,
    /// This side refused the server's certificate.
    ServerCertificate(VerifyError),
    /// The server refused this side's certificate.
    ClientCertificate(Refusal),
    /// The host is not in the member's `--host-whitelist`.
    HostRefused,
    /// The member has no store yet. The text says what it is doing, such as "waiting for …".
    Starting(String),
    /// Something answers, but not with the client API.
    WrongPort(Port),
    /// The member is alive, but has not finished the call within this time.
    Late(Duration),
    /// The member is alive, but could not check the password. The text says why.
    NoLogin(String),
    /// Any other failure of the connection.
    Transport(String),
    /// The member ended the call with this status.
    Status(Code, String),
}

/// What a server's TLS alert says about the client certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It wants one, and got none.
    Missing,
    /// It does not trust the issuer.
    Untrusted,
    /// The certificate has expired.
    Expired,
    /// The certificate opens no account of a service: that is deleted or suspended, for example.
    Denied,
    /// The alert does not tell why.
    Other,
}

/// A refusal of the caller that shares its status code with others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AuthRefusal {
    NoUser,
    UnknownUser,
    WrongPassword,
    /// The users have changed since the token was made.
    OldToken,
    /// `meridian move` from another machine, while authentication is off.
    AnonymousMove,
}

/// What answers at an address that does not serve the client API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// `--listen-metrics-urls`, `--listen-client-http-urls`, or a proxy that passes no gRPC.
    Pages,
    /// `--listen-peer-urls`.
    Peers,
    /// `--listen-dashboard-urls`.
    Dashboard,
    /// A host's `--listen-admin-urls`.
    Admin,
    /// A program other than Meridian or etcd.
    Foreign,
}

impl Failure {
    /// Keeps the innermost cause of `error`, which is the most specific.
    pub(super) fn transport(error: &dyn Error) -> Self {
        let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
        let text = cause.map_or_else(|| error.to_string(), ToString::to_string);
        Self::Transport(without_error_numbers(&text))
    }

    /// Reads the text of a status, which is all that tells these refusals apart in etcd's protocol
    /// and in the earlier releases of Meridian.
    pub(super) fn auth_refusal(&self) -> Option<AuthRefusal> {
        let Self::Status(_, why) = self else { return None };
        let known = [
            ("user name is empty", AuthRefusal::NoUser),
            ("user name not found", AuthRefusal::UnknownUser),
            ("authentication failed", AuthRefusal::WrongPassword),
            ("revision of auth store", AuthRefusal::OldToken),
            ("meridian: a move needs", AuthRefusal::AnonymousMove),
        ];
        known.into_iter().find_map(|(words, refusal)| why.contains(words).then_some(refusal))
    }

    /// True if the member wants another user than the one who called, or any user at all.
    pub fn needs_login(&self) -> bool {
        use AuthRefusal::{AnonymousMove, NoUser, OldToken, UnknownUser, WrongPassword};

        let Self::Status(code, _) = self else { return false };
        match (code, self.auth_refusal()) {
            // This refusal has its own remedy.
            (_, Some(AnonymousMove)) => false,
            (Code::PermissionDenied | Code::Unauthenticated, _)
            | (Code::FailedPrecondition, Some(UnknownUser))
            | (Code::InvalidArgument, Some(NoUser | WrongPassword | OldToken)) => true,
            _ => false,
        }
    }

    /// True if credentials were given, and the member has not accepted them for the call.
    pub fn refuses_credentials(&self) -> bool {
        self.needs_login() && self.auth_refusal() != Some(AuthRefusal::NoUser)
    }

    /// What is wrong, as a sentence.
    pub fn problem(&self) -> String {
        match self {
            Self::UnknownHost => "The name of the host cannot be resolved.".into(),
            Self::NotListening => "Connection refused: nothing listens at this address.".into(),
            Self::NotConnected(limit) => {
                format!("No connection to this address was made within {limit:?}.")
            }
            Self::Silent(limit) => {
                format!("This address accepts connections, but has not answered within {limit:?}.")
            }
            Self::Closed => "The server closed the connection without an answer.".into(),
            Self::NeedsTls => "The server requires TLS, and the endpoint is http://.".into(),
            Self::LacksTls => "The server does not answer with TLS; does it speak http?".into(),
            Self::ServerCertificate(refusal) => format!("The server's {refusal}."),
            Self::ClientCertificate(refusal) => refusal.problem().into(),
            Self::HostRefused => "The member does not accept this host name without TLS.".into(),
            Self::Starting(step) => {
                format!("The member is still starting: it is {}.", without_controls(step))
            }
            Self::WrongPort(port) => port.problem().into(),
            Self::Late(limit) => format!("The member has not finished the call within {limit:?}."),
            Self::NoLogin(why) => format!("The member could not check the password: {why}."),
            Self::Transport(why) => format!("The connection failed: {why}."),
            Self::Status(..) if self.auth_refusal() == Some(AuthRefusal::UnknownUser) => {
                "Authentication is enabled, and the name in the certificate or token is no user."
                    .into()
            }
            Self::Status(_, why) if self.needs_login() => {
                format!("Authentication is enabled, and the member refused the call: {why}.")
            }
            Self::Status(_, why) => format!("The member refused the call: {why}."),
        }
    }

    /// What to do about it. Empty if that depends on the call.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::UnknownHost => "Check its spelling and this machine's DNS, or give an address.",
            Self::NotListening => {
                "Check the address, and start the member if it does not run. If it has ended by \
                 itself, the last line of its log says why."
            }
            Self::NotConnected(_) => {
                "Check the address, whether its machine is up, and the firewalls on the way. On a \
                 slow network, raise --dial-timeout."
            }
            Self::Silent(_) => {
                "If this is a member's client URL, look at the process on its machine: it may be \
                 stopped (`kill -CONT PID` continues it), frozen with its container, or swapping."
            }
            Self::Closed => {
                "If the member has TLS, write https:// and give --cacert. Otherwise check the \
                 port, and look for the reason in the member's log."
            }
            Self::NeedsTls => "Write https://, and give the member's CA with --cacert.",
            Self::LacksTls => {
                "Write http://. An endpoint without a scheme uses TLS if a certificate or a CA is \
                 given, also by an ETCDCTL_ variable."
            }
            Self::ServerCertificate(refusal) => match refusal.cause {
                Cause::UnknownAuthority => "Give the CA that signed it with --cacert.",
                Cause::NotPermitted => {
                    "Use a name that the certificate is valid for, or replace the member's \
                     --cert-file."
                }
                Cause::Expired | Cause::Malformed => {
                    "Replace the member's --cert-file, which needs no restart."
                }
            },
            Self::ClientCertificate(refusal) => refusal.remedy(),
            Self::HostRefused => "Use a name from its --host-whitelist, or add this one there.",
            Self::Starting(_) => {
                "It goes on by itself. If that takes too long, read its log, or run \
                 `meridian doctor --local SERVER_FLAGS` on its machine."
            }
            Self::WrongPort(Port::Admin) => "Give it with --admin to examine the service.",
            Self::WrongPort(_) => {
                "Give one of the member's --listen-client-urls, whose port is usually 2379."
            }
            Self::Late(_) => "Look for the reason in its log, or raise --command-timeout.",
            Self::NoLogin(_) => {
                "A login needs the journal, so start its database if that is unavailable. \
                 `meridian doctor --local SERVER_FLAGS` on the member's machine needs no login, \
                 and shows the database's error."
            }
            Self::Status(..) if self.auth_refusal() == Some(AuthRefusal::WrongPassword) => {
                "Correct --user or its password, which may come from ETCDCTL_USER and \
                 ETCDCTL_PASSWORD."
            }
            Self::Transport(_) => "Check the address, the network and the member's log.",
            Self::Status(..) if self.needs_login() => {
                "Give --user, or --cert and --key, of a user with the root role."
            }
            Self::Status(..) => "",
        }
    }
}

impl Refusal {
    const fn problem(self) -> &'static str {
        match self {
            Self::Missing => "The server requires a client certificate, and none was given.",
            Self::Untrusted => "The server does not trust the CA of the client certificate.",
            Self::Expired => {
                "By the server's clock, the client certificate has expired or is not valid yet."
            }
            Self::Denied | Self::Other => "The server has refused the client certificate.",
        }
    }

    const fn remedy(self) -> &'static str {
        match self {
            Self::Missing => "Give --cert and --key, or set ETCDCTL_CERT and ETCDCTL_KEY.",
            Self::Untrusted => "Give a --cert that a CA in the member's --trusted-ca-file signed.",
            Self::Expired => "Renew --cert, or correct the clock.",
            Self::Denied | Self::Other => {
                "The member's log says why. Give a --cert that is valid for clients, is not \
                 revoked, and has a name that the member allows."
            }
        }
    }
}

impl Port {
    const fn problem(self) -> &'static str {
        match self {
            Self::Pages => "This address serves only a member's health pages and metrics.",
            Self::Peers => "This is a member's peer port, which is for the other members.",
            Self::Dashboard => "This is the port of a member's dashboard, which is for browsers.",
            Self::Admin => "This is the admin API of a host.",
            Self::Foreign => "What answers at this address is neither Meridian nor etcd.",
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {}", self.problem(), self.remedy()).trim_end())
    }
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        match error {
            client::Error::Transport(error) => Self::transport(&*error),
            client::Error::NotGrpc(_) | client::Error::Framing { .. } => {
                Self::Transport("the response is not gRPC".to_owned())
            }
            client::Error::Failed(status) => Self::Status(status.code, status.message.into_owned()),
        }
    }
}
