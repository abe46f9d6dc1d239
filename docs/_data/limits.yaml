# The source of "Lower limits" in differences.md: run `make pages` after a change. The value of `constant` replaces {}
# in `limit`, in the unit that follows it.
Requests and objects:
- what: URL and headers of a request
  limit: '{} KiB'
  constant: component_base.http.reader.HEAD_MAX_BYTES
  upstream: 1 MiB
  beyond: 400, or 431 with HTTP/2
- what: size of a stored object
  limit: 1.5 MiB of JSON
  upstream: 1.5 MiB of protobuf, for built-in kinds
  beyond: 413, with the remedy. A cluster in one process has only the limit of a request.
- what: nesting of a body in JSON
  limit: '{} levels'
  constant: api.encoding.json_body.DEPTH_MAX
  upstream: 10,000
  beyond: '400, `json: exceeded max depth of 254`'
- what: nesting of a stored object, with its `managedFields`
  limit: 240 levels
  upstream: 10,000
  beyond: 400, `the object is nested more than 240 levels deep`
- what: nesting of a body in protobuf
  limit: '{} messages'
  constant: api.encoding.protobuf_body.DEPTH_MAX
  upstream: none
  beyond: 400, `nested too deeply`. Send such a CustomResourceDefinition as JSON.
- what: nesting of the schema of a CustomResourceDefinition
  limit: '{} levels'
  constant: api.custom_resources.rules.DEPTH_MAX
  upstream: none
  beyond: 422, `nested more than 100 levels deep`
- what: values that the aliases of a YAML body repeat
  limit: '{} MiB'
  constant: api.encoding.yaml_limits.ALIASED_BYTES_MAX
  upstream: a share of all values
  beyond: 400, `document contains excessive aliasing`
- what: work for items of a strategic merge patch with the same key
  limit: '{} times the size of both lists'
  constant: core.patch.strategic._REPEATS_MAX
  upstream: none
  beyond: 400, `too many items of … in the patch have the same …`
- what: attempts of a patch while other clients change the object
  limit: '{}'
  constant: components.apiserver.store.objects._ATTEMPTS_MAX
  upstream: none
  beyond: '409'
- what: objects in one page of a list with `limit`
  limit: '{}'
  constant: components.apiserver.verbs.reads._LIMIT_MAX
  upstream: none
  beyond: The page ends earlier, and has a `continue` token.
- what: open watches of a user outside of `system:masters`
  limit: about {}
  constant: components.apiserver.requests.inflight.STREAMS_PER_USER_MAX
  upstream: none
  beyond: '429'
CEL:
- what: nesting of an expression; in a flat chain such as `1+1+…`, each `+` adds a level
  limit: '{} levels'
  constant: core.cel.parser.DEPTH_MAX
  upstream: '250'
  beyond: '`expression recursion limit exceeded: 64`'
- what: regular expression
  limit: '{} characters'
  constant: core.cel.library.regexes._PATTERN_LENGTH_MAX
  upstream: the size limit of Go's `regexp`
  beyond: '`error parsing regexp: expression too large`'
- what: result of `replace`
  limit: '{} characters'
  constant: core.cel.library.strings._RESULT_LENGTH_MAX
  upstream: none
  beyond: '`result of replace is too long`'
- what: levels that `flatten` removes
  limit: '{}'
  constant: core.cel.library.collections._FLATTEN_DEPTH_MAX
  upstream: none
  beyond: '`flatten supports at most 32 levels`'
- what: precision in `format`
  limit: '{} digits'
  constant: core.cel.library.formatting._PRECISION_MAX
  upstream: none
  beyond: '`could not parse formatting clause`'
- what: argument of `semver`
  limit: '{} characters'
  constant: core.cel.library.kubernetes._SEMVER_LENGTH_MAX
  upstream: none
  beyond: '`… is not a semantic version`'
- what: argument of `duration`
  limit: '{} characters'
  constant: core.cel.values._DURATION_LENGTH_MAX
  upstream: none
  beyond: '`time: invalid duration`'
Calls to other servers:
- what: one header of a response to the proxy, or of an extension apiserver
  limit: 8,190 bytes
  upstream: 10 MiB for all headers
  beyond: 503, `error trying to reach service`
- what: one header of a webhook's response
  limit: 8,190 bytes
  upstream: 10 MiB for all headers
  beyond: The call fails.
- what: number of headers in a response of a webhook or of an extension apiserver, or to the proxy
  limit: about 128
  upstream: none
  beyond: The call fails, as for a header that is too long.
- what: response of a webhook
  limit: '{} MiB'
  constant: components.apiserver.admission.webhook_client.RESPONSE_BYTES_MAX
  upstream: none
  beyond: The call fails with `the response is larger than 8388608 bytes`.
- what: concurrent calls of webhooks
  limit: '{} for each server, 256 in total'
  constant: components.apiserver.admission.webhook_client._CONNECTIONS_PER_HOST_MAX
  upstream: none
  beyond: Further calls wait, within the webhook's `timeoutSeconds`.
- what: discovery document of an extension apiserver
  limit: '{} MiB'
  constant: components.apiserver.aggregation.controller.DOCUMENT_BYTES_MAX
  upstream: none
  beyond: The check of the APIService fails with `the response is larger than 4194304 bytes`.
- what: discovery document and keys of an OIDC issuer
  limit: 1 MiB each
  upstream: none
  beyond: Tokens of this issuer get 401.
- what: '`timeout` of a KMS plugin'
  limit: '{} s'
  constant: components.apiserver.encryption.decisions.configuration.KMS_TIMEOUT_S_MAX
  upstream: none
  beyond: 'The apiserver does not start: `timeout should be a positive value of at most 10s`.'
Pods:
- what: ConfigMaps and Secrets from which one container gets variables
  limit: '{} MiB'
  constant: components.kubelet.sources.objects.FETCH_BYTES_MAX
  upstream: none
  beyond: The container waits with `the ConfigMaps and Secrets have more than 64 MiB together`.
- what: file of a `fileKeyRef`
  limit: '{} MiB'
  constant: components.kubelet.pods.env_files.ENV_FILE_BYTES_MAX
  upstream: 64 KiB for each line
  beyond: The container waits with `couldn't parse env file`.
- what: text that `$(NAME)` inserts into one variable or argument
  limit: '{} KiB'
  constant: core.containers.environment.EXPANDED_MAX
  upstream: that of Linux, which is the same
  beyond: The container waits with `references insert more than 131072 characters`.
- what: '`/etc/hosts`, if containers add lines'
  limit: '{} MiB'
  constant: components.kubelet.volumes.writable_files.HOSTS_BYTES_MAX
  upstream: none
  beyond: The kubelet cuts the file.
- what: headers of the response to an HTTP probe
  limit: '{} KiB'
  constant: components.kubelet.probes.http_response.LINES_BYTES_MAX
  upstream: 10 MiB
  beyond: The probe fails with `server response headers exceeded 262144 bytes`.
- what: headers of a stream of `exec`, `attach` or `port-forward`
  limit: '{} KiB'
  constant: core.protocols.streams.spdy.HEADERS_BYTES_MAX
  upstream: none
  beyond: The connection ends.
- what: time for which a client of logs or of a watch reads nothing
  limit: '{} minutes'
  constant: component_base.http.shared.STALL_MAX_S
  upstream: none
  beyond: The connection ends.
- what: devices that the scheduler tries for a pod's claims on one node
  limit: '{}'
  constant: components.scheduler.decisions.dra.allocator.STEPS_MAX
  upstream: 10 s
  beyond: The node is refused with `timed out trying to allocate devices`.
- what: missing resources that a `FailedScheduling` event names
  limit: '{}'
  constant: components.scheduler.decisions.filters.NAMED_RESOURCES_MAX
  upstream: none
  beyond: The others are summed up as `node(s) lacked further resources`.
DNS, Ingresses and Gateways:
- what: records of a DNS answer in the cache
  limit: '{}'
  constant: components.dns.decisions.cache.RECORDS_MAX
  upstream: none
  beyond: Each query is forwarded.
- what: allowed networks of an Ingress, times its hosts and paths
  limit: '{}'
  constant: components.ingress.decisions.ingresses.routes.RANGE_USES_MAX
  upstream: none
  beyond: The Ingress is ignored, with an event.
- what: annotations of an Ingress, times its paths
  limit: '{} MiB'
  constant: components.ingress.decisions.ingresses.routes.TEXT_USES_BYTES_MAX
  upstream: none
  beyond: The Ingress is ignored, with an event.
- what: mirrors of a rule of a route
  limit: '{}'
  constant: components.ingress.decisions.gateways.filters.MIRRORS_MAX
  upstream: 16 filters
  beyond: The route reports `a request can have at most 4 mirrors`.
- what: routes of a Gateway in nginx's configuration
  limit: '{} MiB for each namespace, 6 MiB in total'
  constant: components.ingress.decisions.gateways.budget.NAMESPACE_BYTES_MAX
  upstream: none
  beyond: Newer routes report `would need more than … MiB`.
- what: connections of a worker to the apiservers, with several masters
  limit: '{}'
  constant: components.balancer.app.CONNECTIONS_MAX
  upstream: no such balancer
  beyond: Further ones are closed.
Clients of etcd:
- what: watches on one stream
  limit: '{}'
  constant: components.etcd.watch.WATCHES_MAX
  upstream: none
  beyond: '`etcdserver: too many watches on the stream`'
- what: keep-alives of one stream that wait for a leader
  limit: '{}'
  constant: components.etcd.leasing.WAITING_MAX
  upstream: none
  beyond: '`etcdserver: too many requests`, and the stream ends'
- what: logins that wait for the check of their password
  limit: '{}'
  constant: components.etcd.auth.HASHING_MAX
  upstream: none
  beyond: '`etcdserver: too many requests`'
- what: data of one stream that its client has not read
  limit: '{} MiB'
  constant: components.etcd.connection.STREAM_PENDING_MAX_BYTES
  upstream: none
  beyond: The stream is reset.
- what: data that all clients have not read
  limit: '{} MiB'
  constant: components.etcd.budget.HELD_MAX_BYTES
  upstream: none
  beyond: The client with the most loses connections.
- what: headers of a request with HTTP/1
  limit: '{} KiB'
  constant: components.etcd.connection.HEAD_MAX_BYTES
  upstream: 1 MiB
  beyond: The connection is closed.
