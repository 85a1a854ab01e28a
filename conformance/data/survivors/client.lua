-- Follows one key through etcd's JSON gateway, as APISIX follows its routes: it lists, watches from the next revision, and lists again
-- only when it is told of a compaction. Revisions are Lua numbers, which cjson writes with 14 digits.
local cjson = require("cjson")

-- A watch that has gone silent must fail the test, and not be healed by a time-out.
local TIMEOUT_MS = 3600 * 1000
local RETRY_SECONDS = 0.2

local client = {}
local host, port, key
-- The last revision that the script knows of; nil if it has to list.
local revision
local cache = {}

-- Returns a function that gives the next piece of a response's body, or nil at its end.
local function body_of(socket)
    local length
    for line in function() return assert(socket:receive()) end do
        if line == "" then break end
        length = tonumber(line:lower():match("^content%-length: *(%d+)")) or length
    end

    return function()
        if length then
            local whole = length > 0 and assert(socket:receive(length)) or nil
            length = 0
            return whole
        end

        local size = tonumber(assert(socket:receive()), 16)
        if size == 0 then return nil end
        local chunk = assert(socket:receive(size))
        assert(socket:receive())
        return chunk
    end
end

-- Sends a request, and passes each JSON document of the response to `handle` until that returns true.
local function call(path, request, handle)
    local socket = ngx.socket.tcp()
    socket:settimeout(TIMEOUT_MS)
    assert(socket:connect(host, port))

    local ok, failure = pcall(function()
        local body = cjson.encode(request)
        assert(socket:send(("POST /v3/%s HTTP/1.1\r\nHost: %s:%d\r\nContent-Length: %d\r\n\r\n%s"):format(path, host, port, #body, body)))
        local status = assert(socket:receive())
        assert(status:find(" 200"), status)

        local pending = ""
        for piece in body_of(socket) do
            pending = pending .. piece
            for line in pending:gmatch("([^\n]+)\n") do
                if handle(cjson.decode(line)) then return end
            end
            pending = pending:match("[^\n]*$")
        end
        if pending ~= "" then handle(cjson.decode(pending)) end
    end)
    socket:close()
    assert(ok, failure)
end

local function remember(kv, source)
    cache = { value = ngx.decode_base64(kv.value or ""), modified = tonumber(kv.mod_revision), source = source }
end

local function list()
    call("kv/range", { key = key }, function(response)
        remember(response.kvs and response.kvs[1] or {}, "list")
        revision = tonumber(response.header.revision)
        ngx.log(ngx.WARN, "listed at revision ", response.header.revision)
    end)
end

local function watch()
    call("watch", { create_request = { key = key, start_revision = revision + 1 } }, function(response)
        local result = response.result or error(cjson.encode(response))
        if result.compact_revision then revision = nil end
        if result.canceled then return true end

        for _, event in ipairs(result.events or {}) do
            remember(event.kv, "watch")
            revision = tonumber(event.kv.mod_revision)
        end
    end)
end

local function follow()
    while true do
        local ok, failure = pcall(revision and watch or list)
        if not ok then ngx.log(ngx.WARN, failure) end
        ngx.sleep(RETRY_SECONDS)
    end
end

function client.start(address, followed)
    host, port = address:match("(.*):(%d+)")
    port = tonumber(port)
    key = ngx.encode_base64(followed)
    assert(ngx.timer.at(0, follow))
end

-- Answers with what the script knows of the key.
function client.cached()
    ngx.say(cjson.encode(cache))
end

-- Writes the value if the key is as the script knows it, and answers with the store's response.
function client.swap(value)
    local request = {
        compare = { { key = key, target = "MOD", result = "EQUAL", mod_revision = cache.modified } },
        success = { { request_put = { key = key, value = ngx.encode_base64(value) } } },
    }
    call("kv/txn", request, function(response) ngx.say(cjson.encode(response)) end)
end

return client
