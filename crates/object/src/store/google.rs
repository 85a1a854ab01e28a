//! Google Cloud Storage through its JSON API, with access tokens from `object_store`.
//!
//! The library's own client uses the XML API, for which fake-gcs-server, the usual emulator,
//! implements neither uploads nor conditions. The JSON API works with both the emulator and the
//! service.

use async_trait::async_trait;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, RANGE};
use http::request::{Builder, Request};
use journal::Object;
use object_store::client::HttpClient;
use object_store::gcp::GcpCredentialProvider;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde_json::{Value, json};

use super::transport::Transport;
use super::{Blob, Condition, Lifecycle, Page, Store};
use crate::error::{Error, ErrorKind};

/// A client of one bucket. Without `credentials` its requests are anonymous.
pub(crate) struct GoogleStore {
    pub(crate) endpoint: String,
    pub(crate) bucket: String,
    pub(crate) credentials: Option<GcpCredentialProvider>,
    pub(crate) client: HttpClient,
    pub(crate) transport: Transport,
}

fn encode(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED)
}

/// Google has one error code for a missing object and a missing bucket, so only the text tells them
/// apart. The emulator's text is "Not Found".
fn detect_missing_key(error: Error) -> Error {
    let response = error.not_found.as_deref().unwrap_or_default();
    let missing = response.contains("No such object") || response.ends_with("Not Found");
    if missing { Error::new(ErrorKind::NoKey, "the object does not exist") } else { error }
}

fn malformed() -> Error {
    Error::new(
        ErrorKind::Invalid,
        "the response is not from Google Cloud Storage: check the endpoint",
    )
}

impl GoogleStore {
    fn objects_url(&self) -> String {
        format!("{}/storage/v1/b/{}/o", self.endpoint, self.bucket)
    }

    async fn authorize(&self, request: Builder) -> Result<Builder, Error> {
        let Some(credentials) = &self.credentials else { return Ok(request) };
        let token = credentials.get_credential().await?;
        Ok(request.header(AUTHORIZATION, format!("Bearer {}", token.bearer)))
    }

    async fn send(&self, request: Builder, body: Vec<u8>) -> Result<Blob, Error> {
        let request = request.body(body.into());
        let request = request.map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
        let response = self.client.execute(request).await.map_err(|e| Error::from_causes(&e))?;
        let generation = response.headers().get("x-goog-generation");
        let version = generation.and_then(|value| value.to_str().ok()).unwrap_or_default().into();
        let bytes = response.into_body().bytes().await.map_err(|e| Error::from_causes(&e))?;
        Ok(Blob { bytes, version })
    }

    async fn send_for_json(&self, request: Builder, body: Vec<u8>) -> Result<Value, Error> {
        let response = self.send(self.authorize(request).await?, body).await?;
        serde_json::from_slice(&response.bytes).map_err(|_| malformed())
    }

    /// The objects of all pages of the listing that begins at the URL `first`.
    async fn list_pages(&self, first: String) -> Result<Vec<Object>, Error> {
        let mut objects = Vec::new();
        let mut token = None;
        loop {
            let page = self.page(&first, token).await?;
            objects.extend(page.objects);
            token = page.next;
            if token.is_none() {
                return Ok(objects);
            }
        }
    }

    /// One page of the listing that begins at the URL `first`.
    async fn page(&self, first: &str, token: Option<String>) -> Result<Page, Error> {
        let url = match token {
            Some(token) => format!("{first}&pageToken={}", encode(&token)),
            None => first.to_owned(),
        };
        let page = self.send_for_json(Request::get(&url), Vec::new()).await?;
        // An empty page has no `items`, so any other JSON would pass for one.
        let is_listing = page["kind"].as_str().is_none_or(|kind| kind == "storage#objects");
        if !page.is_object() || !page["error"].is_null() || !is_listing {
            return Err(malformed());
        }

        let mut objects = Vec::new();
        for item in page["items"].as_array().into_iter().flatten() {
            let name = item["name"].as_str().ok_or_else(malformed)?.to_owned();
            let size = item["size"].as_str().unwrap_or("0").parse().map_err(|_| malformed())?;
            objects.push(Object { name, size });
        }
        let next = page["nextPageToken"].as_str().filter(|token| !token.is_empty());
        Ok(Page { objects, next: next.map(str::to_owned) })
    }

    /// The URL that lists the objects directly below `prefix`.
    fn folder_url(&self, prefix: &str) -> String {
        format!("{}?delimiter=%2F&prefix={}", self.objects_url(), encode(prefix))
    }
}

#[async_trait]
impl Store for GoogleStore {
    async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<(), Error> {
        let condition = match condition {
            Condition::Absent => "&ifGenerationMatch=0".to_owned(),
            Condition::Version(generation) => format!("&ifGenerationMatch={generation}"),
            Condition::Always => String::new(),
        };
        let url = format!(
            "{}/upload/storage/v1/b/{}/o?uploadType=multipart{condition}",
            self.endpoint, self.bucket
        );
        let boundary = format!("{:032x}", rand::random::<u128>());
        // Google's caches may serve an old version of a publicly readable object unless it says
        // `no-store`.
        let metadata = json!({ "name": key, "cacheControl": "no-store" });
        let head = format!(
            "--{boundary}\r\nContent-Type: application/json; charset=UTF-8\r\n\r\n{metadata}\r\n\
             --{boundary}\r\nContent-Type: application/octet-stream\r\n\r\n"
        );
        let body = [head.as_bytes(), &bytes, format!("\r\n--{boundary}--\r\n").as_bytes()].concat();
        let request = Request::post(url)
            .header(CONTENT_TYPE, format!("multipart/related; boundary={boundary}"))
            .header(CONTENT_LENGTH, body.len());
        let created = self.send_for_json(request, body).await?;
        if created["name"] == key { Ok(()) } else { Err(malformed()) }
    }

    async fn get(&self, key: &str, limit: Option<u64>) -> Result<Blob, Error> {
        let mut request = Request::get(format!("{}/{}?alt=media", self.objects_url(), encode(key)));
        if let Some(limit) = limit {
            request = request.header(RANGE, format!("bytes=0-{}", limit - 1));
        }
        let request = self.authorize(request).await?;
        let blob = self.send(request, Vec::new()).await.map_err(detect_missing_key)?;
        if blob.version.is_empty() { Err(malformed()) } else { Ok(blob) }
    }

    async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        self.list_pages(self.folder_url(prefix)).await
    }

    async fn list_page(&self, prefix: &str, token: Option<String>) -> Result<Page, Error> {
        self.page(&self.folder_url(prefix), token).await
    }

    async fn list_deep(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        self.list_pages(format!("{}?prefix={}", self.objects_url(), encode(prefix))).await
    }

    async fn delete(&self, key: &str) -> Result<(), Error> {
        let request = Request::delete(format!("{}/{}", self.objects_url(), encode(key)));
        let request = self.authorize(request).await?;
        self.send(request, Vec::new()).await.map(drop).map_err(detect_missing_key)
    }

    async fn authenticate(&self) -> Result<(), Error> {
        self.authorize(Request::builder()).await.map(drop)
    }

    /// Needs the permission `storage.buckets.get`. Without it nothing is known.
    async fn lifecycle(&self) -> Lifecycle {
        let url = format!("{}/storage/v1/b/{}?fields=versioning", self.endpoint, self.bucket);
        let bucket = self.send_for_json(Request::get(url), Vec::new()).await.unwrap_or_default();
        Lifecycle {
            keeps_versions: bucket["versioning"]["enabled"] == true,
            expires_objects: false,
        }
    }

    fn is_receiving(&self) -> bool {
        self.transport.is_receiving()
    }

    fn name(&self) -> String {
        self.transport.server()
    }
}
