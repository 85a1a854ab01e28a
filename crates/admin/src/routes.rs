//! The table of routes. `openapi.yaml` describes each, and a test compares the two.

use futures::future::BoxFuture;
use http::Method;
use percent_encoding::percent_decode_str;

use crate::call::{Call, Reply};
use crate::error::{ApiError, Code};
use crate::{apply, credentials, deletion, findings, history, hosts, openapi, residents, views};

/// Stands in a route's path for one segment.
const NAME: &str = "{name}";

/// A method and a path, with their handler.
pub(crate) struct Route {
    method: Method,
    path: &'static str,
    /// The query parameters that it takes.
    parameters: &'static [&'static str],
    pub(crate) handler: fn(Call) -> BoxFuture<'static, Result<Reply, ApiError>>,
}

macro_rules! route {
    ($method:ident $path:literal, $handler:path, $parameters:expr) => {
        Route {
            method: Method::$method,
            path: $path,
            parameters: &$parameters,
            handler: |call| Box::pin($handler(call)),
        }
    };
}

static ROUTES: &[Route] = &[
    route!(GET "/openapi.json", openapi::serve, []),
    route!(POST "/v1/apply", apply::apply, ["dry_run"]),
    route!(GET "/v1/accounts", views::list, []),
    route!(POST "/v1/accounts", apply::create, ["dry_run"]),
    route!(GET "/v1/accounts/{name}", views::show, []),
    route!(PUT "/v1/accounts/{name}", apply::put, ["dry_run", "id"]),
    route!(DELETE "/v1/accounts/{name}", deletion::delete, ["erase", "id"]),
    route!(POST "/v1/accounts/{name}/undelete", deletion::undelete, []),
    route!(POST "/v1/accounts/{name}/credentials", credentials::issue, ["id"]),
    route!(POST "/v1/accounts/{name}/revoke", credentials::revoke, []),
    route!(POST "/v1/accounts/{name}/rollback", history::rollback, ["dry_run"]),
    route!(POST "/v1/accounts/{name}/branch", history::branch, ["dry_run"]),
    route!(POST "/v1/accounts/{name}/restore", history::restore, ["dry_run"]),
    route!(GET "/v1/accounts/{name}/progress", history::progress, []),
    route!(GET "/v1/hosts", hosts::list, []),
    route!(DELETE "/v1/hosts/{name}", hosts::forget, []),
    route!(POST "/v1/hosts/{name}/drain", hosts::drain, []),
    route!(POST "/v1/hosts/{name}/undrain", hosts::undrain, []),
    route!(GET "/v1/residents", residents::list, ["account"]),
    route!(GET "/v1/diagnosis", findings::of_service, ["account", "repeated"]),
    route!(GET "/v1/diagnosis/host", findings::of_host, ["repeated"]),
];

/// The route of a request, and what stands for `{name}` in its path.
pub(crate) fn find(method: &Method, path: &str) -> Result<(&'static Route, String), ApiError> {
    let mut routes = ROUTES.iter().filter(|route| route.method == *method);
    if let Some(found) = routes.find_map(|route| Some((route, route.name_in(path)?))) {
        return Ok(found);
    }

    match methods_of(path) {
        methods if methods.is_empty() => Err(ApiError::not_found(
            "this is the admin API of Meridian, which has no such path: see /openapi.json",
        )),
        methods => Err(ApiError::new(Code::WrongMethod, format!("this path takes {methods}"))),
    }
}

/// The methods that `path` has, as the header `Allow` lists them.
pub(crate) fn methods_of(path: &str) -> String {
    let routes = ROUTES.iter().filter(|route| route.name_in(path).is_some());
    routes.map(|route| route.method.as_str()).collect::<Vec<_>>().join(", ")
}

impl Route {
    /// `None` if `path` is not this route's. The name is empty if the route has none.
    fn name_in(&self, path: &str) -> Option<String> {
        let Some((before, after)) = self.path.split_once(NAME) else {
            return (self.path == path).then(String::new);
        };
        let name = path.strip_prefix(before)?.strip_suffix(after)?;
        let is_segment = !name.is_empty() && !name.contains('/');
        is_segment.then(|| percent_decode_str(name).decode_utf8_lossy().into_owned())
    }

    /// Refuses an unknown parameter, because `?dryrun=true` must not do the real thing.
    pub(crate) fn read_query(&self, query: &str) -> Result<Vec<(String, String)>, ApiError> {
        let mut pairs: Vec<(String, String)> = Vec::new();
        for (key, value) in form_urlencoded::parse(query.as_bytes()).into_owned() {
            if !self.parameters.contains(&key.as_str()) || pairs.iter().any(|it| it.0 == key) {
                return Err(ApiError::invalid(format!(
                    "the parameter {key:?} is unknown or repeated: this route takes {:?}",
                    self.parameters
                )));
            }
            pairs.push((key, value));
        }
        Ok(pairs)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    #[test]
    fn the_description_has_exactly_the_routes_and_their_parameters() {
        let description = openapi::description().unwrap();
        let resolve = |value: &Value| match value["$ref"].as_str() {
            Some(reference) => description.pointer(&reference[1..]).expect(reference).clone(),
            None => value.clone(),
        };

        let mut described = BTreeSet::new();
        for (path, item) in description["paths"].as_object().unwrap() {
            let operations = item.as_object().unwrap().iter();
            for (method, operation) in operations.filter(|(key, _)| *key != "parameters") {
                let all = operation["parameters"].as_array().into_iter().flatten().map(resolve);
                let of_query = all.filter(|parameter| parameter["in"] == "query");
                let names = of_query.map(|it| it["name"].as_str().unwrap().to_owned());
                let names: Vec<String> = names.collect();
                described.insert(format!("{} {path} {names:?}", method.to_uppercase()));
            }
        }

        let served =
            ROUTES.iter().map(|it| format!("{} {} {:?}", it.method, it.path, it.parameters));
        assert_eq!(described, served.collect());
    }

    #[test]
    fn a_name_is_one_segment() {
        let name = |path| find(&Method::POST, path).map(|(_, name)| name).map_err(|it| it.code);
        assert_eq!(name("/v1/hosts/a%20b/drain"), Ok("a b".into()));
        assert_eq!(name("/v1/hosts/a/b/drain"), Err(Code::NotFound));
        assert_eq!(name("/v1/hosts//drain"), Err(Code::NotFound));
        assert_eq!(name("/v1/hosts/drain"), Err(Code::WrongMethod));
    }
}
