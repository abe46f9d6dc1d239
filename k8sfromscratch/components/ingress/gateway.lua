-- Routes the requests of Gateways. The controller sends the rules to nginx without a reload, as it does with endpoints.
--
--     route_plain() or route() ──► match for host, path, method, headers and query ──► filters ──► backend ──► connect()
--                                                                                     └──► modify_response()
--
-- `components/ingress/decisions/gateways/routing.py` builds the table of a port and describes the precedence of its matches.

local balancer = require "ngx.balancer"
local endpoints = require "endpoints"

local M = {forwarded = {}} -- header for the application -> name of the variable with its value, or ""

local UNLIMITED_S = 86400
local REGEX = "jo"

-- State of a request that moves to another location. nginx does this without running other requests.
local moved -- its context
local selected -- its backend, if that has no endpoint

-- Returns the next wildcard that includes the hostname or wildcard, "" for all names, or nil after that.
local function widen(hostname)
    if hostname == "" then
        return nil
    end
    local dot = hostname:find(".", hostname:byte(1) == 42 and 3 or 1, true) -- 42 is "*"
    return dot and "*" .. hostname:sub(dot) or ""
end

-- Returns the entry for the most specific hostname, and that hostname.
local function find_host(hosts, hostname)
    while hostname do
        if hosts[hostname] then
            return hosts[hostname], hostname
        end
        hostname = widen(hostname)
    end
end

local function compare(value, wanted, is_regex)
    if type(value) == "table" then
        value = value[1]
    end
    if not value or not is_regex then
        return value == wanted
    end
    return ngx.re.find(value, wanted, REGEX) ~= nil
end

-- Returns the first match of the list whose other conditions the request meets.
local function select_match(matches)
    for _, match in ipairs(matches or {}) do
        local is_met = not match.method or match.method == ngx.var.request_method
        for _, header in ipairs(is_met and match.headers or {}) do
            is_met = is_met and compare(ngx.var["http_" .. header[1]], header[2], header[3])
        end
        if is_met and match.queries then
            local arguments = ngx.req.get_uri_args()
            for _, query in ipairs(match.queries) do
                is_met = is_met and compare(arguments[query[1]], query[2], query[3])
            end
        end
        if is_met then
            return match
        end
    end
end

-- Returns the path without its last part, or nil if it is empty. LuaJIT does not compile patterns, but this loop.
local function shorten(path)
    for position = #path, 1, -1 do
        if path:byte(position) == 47 then -- 47 is "/"
            return path:sub(1, position - 1)
        end
    end
end

-- Returns the match for a path, and the prefix of the path that it names.
local function find_path(paths, path)
    local match = paths.exact and select_match(paths.exact[path])
    if match then
        return match, path
    end
    for _, item in ipairs(paths.regex or {}) do
        match = ngx.re.find(path, item[1], REGEX) and select_match(item[2])
        if match then
            return match, path
        end
    end
    local prefix = paths.prefix and path
    while prefix do
        match = select_match(paths.prefix[prefix])
        if match then
            return match, prefix
        end
        prefix = shorten(prefix)
    end
end

local function find_match(hosts, hostname, path)
    while hostname do
        if hosts[hostname] then
            local match, prefix = find_path(hosts[hostname], path)
            if match then
                return match, prefix
            end
        end
        hostname = widen(hostname)
    end
end

-- Returns the value of a header after the lines `added` were appended.
local function append(value, added)
    if not value then
        return added
    end
    local lines = type(value) == "table" and value or {value}
    lines[#lines + 1] = added
    return lines
end

-- Returns the list with a further item. `list` can be nil.
local function push(list, item)
    list = list or {}
    list[#list + 1] = item
    return list
end

local function modify_request(changes)
    for _, name in ipairs(changes.remove) do
        ngx.req.clear_header(name)
    end
    for _, item in ipairs(changes.set) do
        if item[1]:lower() == "host" then
            ngx.var.upstream_host = item[2]
        else
            ngx.req.set_header(item[1], item[2])
        end
    end
    for _, item in ipairs(changes.add) do
        ngx.req.set_header(item[1], append(ngx.req.get_headers()[item[1]], item[2]))
    end
end

-- Returns the path after a redirect or rewrite with `path` or `prefix`, or nil if neither is set.
local function replace_path(change, prefix)
    if change.prefix then
        local path = change.prefix .. ngx.var.uri:sub(#prefix + 1)
        return path:byte(1) == 47 and path or "/" .. path -- 47 is "/"
    end
    return change.path
end

local function escape_path(path)
    return (path:gsub("[^%w/%-._~!$&'()*+,;=:@]", function(char) return ("%%%02X"):format(char:byte()) end))
end

local function redirect(change, prefix, port)
    local scheme = change.scheme or ngx.var.scheme
    port = change.port or (not change.scheme and port)
    local is_default = not port or port == (scheme == "https" and 443 or 80)
    local path = replace_path(change, prefix)
    path = path and escape_path(path) .. (ngx.var.is_args .. (ngx.var.args or "")) or ngx.var.request_uri
    local host = (change.hostname or ngx.var.host) .. (is_default and "" or ":" .. port)
    return ngx.redirect(scheme .. "://" .. host .. path, change.status)
end

-- Adds the headers that let the page of another origin read the response. Returns whether the origin is allowed.
local function allow_origin(cors, headers)
    local origin = ngx.var.http_origin
    if not origin or not cors.origins or not ngx.re.find(origin, cors.origins, REGEX) then
        return false
    end
    headers["Access-Control-Allow-Origin"] = origin
    headers["Vary"] = append(headers["Vary"], "Origin")
    headers["Access-Control-Allow-Credentials"] = cors.credentials and "true" or nil
    headers["Access-Control-Expose-Headers"] = #cors.exposed > 0 and table.concat(cors.exposed, ", ") or nil
    return true
end

-- Answers the request that a browser sends before one to another origin.
local function answer_preflight(cors)
    if allow_origin(cors, ngx.header) then
        local methods, names = table.concat(cors.methods, ", "), table.concat(cors.headers, ", ")
        methods = methods == "*" and ngx.var.http_access_control_request_method or methods
        names = names == "*" and ngx.var.http_access_control_request_headers or names
        ngx.header["Access-Control-Allow-Methods"] = methods ~= "" and methods or nil
        ngx.header["Access-Control-Allow-Headers"] = names ~= "" and names or nil
        ngx.header["Access-Control-Max-Age"] = cors.max_age
    end
    return ngx.exit(204)
end

-- Applies the filters for the response. The location of most requests does not call this function.
function M.modify_response()
    local context = ngx.ctx
    if context.cors then
        allow_origin(context.cors, ngx.header)
    end
    for _, changes in ipairs(context.responses or {}) do
        for _, name in ipairs(changes.remove) do
            ngx.header[name] = nil
        end
        for _, item in ipairs(changes.set) do
            ngx.header[item[1]] = item[2]
        end
        for _, item in ipairs(changes.add) do
            ngx.header[item[1]] = append(ngx.header[item[1]], item[2])
        end
    end
end

-- Sets the headers about the client, before a filter changes them. Values that clients send are replaced, since they could
-- be false. Without such filters, nginx sets these headers itself, which is faster.
local function forward_client(context)
    if context.is_forwarded then
        return
    end
    context.is_forwarded = true
    for name, variable in pairs(M.forwarded) do
        if variable == "" then
            ngx.req.clear_header(name)
        else
            ngx.req.set_header(name, ngx.var[variable])
        end
    end
end

-- Applies the filters of a rule or backend to the request. Those for the response wait in the context.
local function apply(filters, context, port)
    if filters.cors then
        if ngx.var.request_method == "OPTIONS" and ngx.var.http_access_control_request_method then
            return answer_preflight(filters.cors)
        end
        context.cors = filters.cors
    end
    if filters.response then
        context.responses = push(context.responses, filters.response)
    end
    if filters.redirect then
        M.modify_response()
        return redirect(filters.redirect, context.prefix, port)
    end
    if filters.request then
        forward_client(context)
        modify_request(filters.request)
    end
    if filters.rewrite then
        local path = replace_path(filters.rewrite, context.prefix)
        if path then
            ngx.req.set_uri(path)
        end
        ngx.var.upstream_host = filters.rewrite.hostname or ngx.var.upstream_host
    end
    for _, mirror in ipairs(filters.mirrors or {}) do
        if math.random() < mirror[2] then
            context.mirrors = push(context.mirrors, mirror[1])
        end
    end
end

local function select_backend(rule)
    local position = math.random() * rule.weight
    for _, backend in ipairs(rule.backends) do
        position = position - backend.weight
        if position < 0 then
            return backend
        end
    end
end

-- Returns the rule for a request with the matching prefix of its path, or nil and the status of the answer.
local function find_rule(data)
    local host = ngx.var.host
    local hosts, listener = find_host(data.hosts, host)
    local server_name = ngx.var.ssl_server_name
    if server_name then
        local _, wanted = find_host(data.hosts, server_name:lower())
        if wanted ~= listener then
            return nil, 421 -- the client's connection belongs to another listener
        end
    end
    local match, prefix = find_match(hosts or {}, host, ngx.var.uri)
    if not match then
        return nil, 404
    end
    return data.rules[match.rule], prefix
end

-- Prepares the request if it needs nothing but a backend. Otherwise, returns "1", and the request moves to `route`. nginx
-- creates no Lua thread for this function, which makes most requests faster.
function M.route_plain()
    local data = endpoints.read_table("gateway." .. ngx.var.server_port)
    local rule = data and find_rule(data)
    if not rule or not rule.is_plain then
        return "1"
    end
    local backend = select_backend(rule)
    local found = endpoints.find(backend.name)
    if #found == 0 then
        selected = backend
        return "1"
    end
    ngx.ctx = {endpoints = found, timeouts = rule.timeouts, started = ngx.now()}
    return ""
end

-- Selects the rule for a request and applies it. The request then continues in the location for its backend.
function M.route()
    local backend
    backend, selected = selected, nil
    local data = endpoints.read_table("gateway." .. ngx.var.server_port)
    if not data then
        return ngx.exit(404)
    end
    local rule, prefix = find_rule(data)
    if not rule then
        return ngx.exit(prefix)
    end
    local context = {prefix = prefix}
    ngx.ctx = context
    apply(rule.filters, context, data.port)
    backend = backend or select_backend(rule)
    if not backend or not backend.name then
        return ngx.exit(500)
    end
    apply(backend.filters, context, data.port)
    context.endpoints = endpoints.find(backend.name)
    if #context.endpoints == 0 then
        return ngx.exit(503)
    end
    context.timeouts, context.started = rule.timeouts, ngx.now()
    forward_client(context)
    moved = context
    ngx.var.mirrors = table.concat(context.mirrors or {}, " ")
    return ngx.exec("@" .. (backend.scheme or "http") .. (context.mirrors and "_mirrored" or ""))
end

-- Gives the context back to a request that `route` or `mirror` has moved to another location.
function M.continue()
    ngx.ctx = moved
end

-- Selects the endpoint for a copy of the request. `number` is the position of the copy's backend.
function M.mirror(number)
    for name in ngx.var.mirrors:gmatch("%S+") do
        number = number - 1
        if number == 0 then
            local grpc_name = name:match("^grpc:(.+)")
            if grpc_name then
                ngx.req.set_uri(ngx.var.original_path, false, true) -- grpc_pass has no argument for the path
                moved = {endpoints = endpoints.find(grpc_name)}
                return ngx.exec("@grpc")
            end
            ngx.ctx.endpoints = endpoints.find(name)
            return
        end
    end
    return ngx.exit(204)
end

-- Selects an endpoint, and sets the time limit of the rule.
function M.connect()
    local context = ngx.ctx
    local timeouts = context.timeouts
    if timeouts and (timeouts.request or timeouts.backendRequest) then
        local request_s, backend_s = timeouts.request or 0, timeouts.backendRequest or 0
        local left_s = request_s > 0 and math.max(context.started + request_s - ngx.now(), 0.001) or UNLIMITED_S
        balancer.set_timeouts(nil, nil, math.min(left_s, backend_s > 0 and backend_s or UNLIMITED_S))
    end
    return endpoints.connect_to(context.endpoints or {})
end

return M
