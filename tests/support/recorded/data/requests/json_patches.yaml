# JSON patches outside RFC 6902. Go programs omit an empty value, and count from the end of a list.
at: /api/v1/namespaces/${ns}/configmaps
objects:
  map: {apiVersion: v1, kind: ConfigMap, metadata: {name: a, labels: {a: b}, finalizers: [a.io/a, a.io/b]}, data: {k: v}}
scenarios:
  operations-without-a-value:
    created: {POST: , body: map, keep: [kind]}
    test of a present member: {PATCH: ./a, as: json, body: [{op: test, path: /data/k}]}
    replace: {PATCH: ./a, as: json, body: [{op: replace, path: /metadata/labels}], keep: [metadata/labels]}
    add: {PATCH: ./a, as: json, body: [{op: add, path: /data/l}], keep: [data]}
    add over a map: {PATCH: ./a, as: json, body: [{op: add, path: /data}], keep: [data]}
  indexes-of-lists:
    created: {POST: , body: map, keep: [kind]}
    test the last: {PATCH: ./a, as: json, body: [{op: test, path: /metadata/finalizers/-1, value: a.io/b}], keep: [kind]}
    add the last: {PATCH: ./a, as: json, body: [{op: add, path: /metadata/finalizers/-1, value: a.io/c}], keep: [metadata/finalizers]}
    add the first: {PATCH: ./a, as: json, body: [{op: add, path: /metadata/finalizers/-4, value: a.io/d}], keep: [metadata/finalizers]}
    add before the first: {PATCH: ./a, as: json, body: [{op: add, path: /metadata/finalizers/-6, value: a.io/e}]}
    replace the last: {PATCH: ./a, as: json, body: [{op: replace, path: /metadata/finalizers/-1, value: a.io/f}], keep: [metadata/finalizers]}
    remove the last: {PATCH: ./a, as: json, body: [{op: remove, path: /metadata/finalizers/-1}], keep: [metadata/finalizers]}
    remove before the first: {PATCH: ./a, as: json, body: [{op: remove, path: /metadata/finalizers/-4}]}
    leading zero: {PATCH: ./a, as: json, body: [{op: remove, path: /metadata/finalizers/01}], keep: [metadata/finalizers]}
