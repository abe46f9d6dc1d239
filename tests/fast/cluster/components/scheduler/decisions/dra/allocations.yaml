# Cases of the allocator. All slices are of the pool p on the node n, unless they state something else. Requests are of
# the class gpu. `devices` has one list for each claim, or is null if the node cannot satisfy the claims.

- name: the first free devices are selected
  slices: [{devices: [{name: a}, {name: b}, {name: c}]}]
  allocated: [{device: a}]
  claims: [{requests: [{name: r, count: 2}]}]
  devices: [[r=b, r=c]]

- name: a device belongs to one claim only
  slices: [{devices: [{name: a}]}]
  claims: [{requests: [{name: r}]}, {requests: [{name: r}]}]
  devices: null

- name: an earlier request leaves the device that a later one needs
  slices: [{devices: [{name: a, attributes: {model: {string: x}}}, {name: b}]}]
  claims:
    - requests:
        - {name: any}
        - {name: x, selectors: [{cel: {expression: 'has(device.attributes["gpu.example.com"].model)'}}]}
  devices: [[any=b, x=a]]

- name: the selectors of the class and of the request apply
  classes: {gpu: {selectors: [{cel: {expression: device.driver == "gpu.example.com"}}]}}
  slices:
    - devices:
        - {name: a, capacity: {memory: {value: 8Gi}}, attributes: {version: {version: 1.2.0}}}
        - {name: b, capacity: {memory: {value: 16Gi}}, attributes: {version: {version: 1.2.0}}}
        - {name: c, capacity: {memory: {value: 16Gi}}, attributes: {version: {version: 1.10.0}}}
  claims:
    - requests:
        - name: r
          selectors:
            - cel: {expression: 'device.capacity["gpu.example.com"].memory.isGreaterThan(quantity("10Gi"))'}
            - cel: {expression: 'device.attributes["gpu.example.com"].version.isGreaterThan(semver("1.9.0"))'}
  devices: [[r=c]]

- name: an unknown domain is an empty map
  slices: [{devices: [{name: a, attributes: {other.example.com/b: {bool: true}}}]}]
  claims:
    - requests:
        - name: r
          selectors:
            - cel: {expression: '!has(device.attributes["unknown.example.com"].b) && device.attributes["other.example.com"].b'}
  devices: [[r=a]]

- name: a missing attribute is an error that names the claim
  slices: [{devices: [{name: a}]}]
  claims: [{requests: [{name: r, selectors: [{cel: {expression: 'device.attributes["gpu.example.com"].b'}}]}]}]
  refused: 'claim default/c0: selector #0 on device gpu.example.com/p/a: CEL runtime error: no such key: b'

- name: an error in the class names the class
  classes: {gpu: {selectors: [{cel: {expression: "true"}}, {cel: {expression: device.name}}]}}
  slices: [{devices: [{name: a}]}]
  claims: [{requests: [{name: r}]}]
  refused: 'class gpu: selector #1: CEL compile error: ERROR: <input>:1:7: undefined field ''name'''

- name: all matching devices
  slices: [{devices: [{name: a}, {name: b}]}]
  claims: [{requests: [{name: r, allocationMode: All}]}]
  devices: [[r=a, r=b]]

- name: all devices need all of them to be free
  slices: [{devices: [{name: a}, {name: b}]}]
  allocated: [{device: b}]
  claims: [{requests: [{name: r, allocationMode: All}]}]
  devices: null

- name: all devices of an empty pool
  slices: [{devices: []}]
  claims: [{requests: [{name: r, allocationMode: All}]}]
  devices: null

- name: an incomplete pool has no devices
  slices: [{pool: {resourceSliceCount: 2}, devices: [{name: a}]}]
  claims: [{requests: [{name: r}]}]
  devices: null

- name: all devices of an incomplete pool are unknown
  slices: [{pool: {resourceSliceCount: 2}, devices: [{name: a}]}]
  claims: [{requests: [{name: r, allocationMode: All}]}]
  refused: asks for all devices, but resource pool gpu.example.com/p is currently being updated

- name: slices of an older generation are ignored
  slices:
    - {pool: {generation: 2, resourceSliceCount: 1}, devices: [{name: new}]}
    - {pool: {generation: 1, resourceSliceCount: 1}, devices: [{name: a}]}
  claims: [{requests: [{name: r}]}]
  devices: [[r=new]]

- name: duplicate devices make the pool invalid
  slices: [{devices: [{name: a}]}, {devices: [{name: a}]}]
  claims: [{requests: [{name: r}]}]
  refused: invalid resource pools were encountered

- name: the first option that fits is selected
  slices: [{devices: [{name: a}, {name: b}]}]
  allocated: [{device: a}]
  claims: [{requests: [{name: r, firstAvailable: [{name: two, count: 2}, {name: one}]}]}]
  devices: [[r/one=b]]

- name: devices with the same attribute
  slices:
    - devices:
        - {name: a, attributes: {numa: {int: 0}}}
        - {name: b, attributes: {numa: {int: 1}}}
        - {name: c, attributes: {gpu.example.com/numa: {int: 1}}}
        - {name: d}
  claims: [{requests: [{name: r, count: 2}], constraints: [{matchAttribute: gpu.example.com/numa}]}]
  devices: [[r=b, r=c]]

- name: a constraint applies to the named requests
  slices: [{devices: [{name: a}, {name: b, attributes: {numa: {int: 1}}}]}]
  claims: [{requests: [{name: q}, {name: r}], constraints: [{requests: [r], matchAttribute: gpu.example.com/numa}]}]
  devices: [[q=a, r=b]]

- name: a taint needs a toleration
  slices: [{devices: [{name: a, taints: [{key: broken, effect: NoSchedule}]}, {name: b, taints: [{key: b, effect: None}]}]}]
  claims: [{requests: [{name: r}]}, {requests: [{name: r, tolerations: [{key: broken, operator: Exists}]}]}]
  devices: [[r=b], [r=a]]

- name: a rule taints devices
  slices: [{devices: [{name: a}, {name: b}]}]
  taintRules:
    - {deviceSelector: {driver: gpu.example.com, device: a}, taint: {key: broken, effect: NoExecute}}
    - {taint: {key: unused, effect: NoSchedule}}
  claims: [{requests: [{name: r}]}]
  devices: [[r=b]]

- name: admin access ignores other claims
  slices: [{devices: [{name: a}]}]
  allocated: [{device: a}]
  claims: [{requests: [{name: r, adminAccess: true}]}]
  devices: [[r=a]]
  results: [{adminAccess: true}]

- name: claims with admin access leave the device free
  slices: [{devices: [{name: a}]}]
  allocated: [{device: a, adminAccess: true}]
  claims: [{requests: [{name: r}]}]
  devices: [[r=a]]

- name: devices that another node has
  slices: [{perDeviceNodeSelection: true, devices: [{name: a, nodeName: m}, {name: b, allNodes: true}]}]
  claims: [{requests: [{name: r, allocationMode: All}]}]
  devices: [[r=b]]
  allocations: [{}]

- name: the node selector contains the requirements of all devices
  slices:
    - nodeSelector: &zone {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [a]}]}]}
      devices: [{name: a}, {name: b}]
  claims: [{requests: [{name: r, count: 2}]}]
  devices: [[r=a, r=b]]
  allocations: [{nodeSelector: *zone}]

- name: configurations of the class and the claim
  classes:
    gpu: {config: [{opaque: {driver: d, parameters: 1}}]}
    nic: {config: [{opaque: {driver: d, parameters: 2}}]}
  slices: [{devices: [{name: a}, {name: b}, {name: c}]}]
  claims:
    - requests: [{name: q}, {name: r}, {name: s, firstAvailable: [{name: t, deviceClassName: nic}, {name: u}]}]
      config:
        - {opaque: {driver: d, parameters: 3}}
        - {requests: [q], opaque: {driver: d, parameters: 4}}
        - {requests: [s/u], opaque: {driver: d, parameters: 5}}
        - {requests: [s/t], opaque: {driver: d, parameters: 6}}
  devices: [[q=a, r=b, s/t=c]]
  allocations:
    - nodeSelector: &n {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [n]}]}]}
      devices:
        config:
          - {source: FromClass, requests: [q, r], opaque: {driver: d, parameters: 1}}
          - {source: FromClass, requests: [s/t], opaque: {driver: d, parameters: 2}}
          - {source: FromClaim, opaque: {driver: d, parameters: 3}}
          - {source: FromClaim, requests: [q], opaque: {driver: d, parameters: 4}}
          - {source: FromClaim, requests: [s/t], opaque: {driver: d, parameters: 6}}

- name: partitions of a device share its counters
  slices:
    - sharedCounters: [{name: gpu0, counters: {memory: {value: 40Gi}}}]
    - devices:
        - &part {name: a, consumesCounters: [{counterSet: gpu0, counters: {memory: {value: 20Gi}}}]}
        - {<<: *part, name: b}
        - {<<: *part, name: c}
  allocated: [{device: b}]
  claims: [{requests: [{name: r}]}]
  devices: [[r=a]]

- name: a partition that is too large for the remaining counters
  slices:
    - sharedCounters: [{name: gpu0, counters: {memory: {value: 40Gi}}}]
    - devices: [*part, {<<: *part, name: b}, {<<: *part, name: c}]
  claims: [{requests: [{name: r, count: 3}]}]
  devices: null

- name: claims share the capacity of a device
  slices:
    - devices:
        - name: nic
          allowMultipleAllocations: true
          capacity: {bandwidth: {value: 10G, requestPolicy: {default: 1G, validRange: {min: 1G, step: 2G}}}}
  allocated: [{device: nic, shareID: x, consumedCapacity: {bandwidth: 5G}}]
  claims: [{requests: [{name: r, capacity: {requests: {bandwidth: 2G}}}]}, {requests: [{name: r}]}]
  devices: [[r=nic], [r=nic]]
  results: [{shareID: share-1, consumedCapacity: {bandwidth: 3G}}]

- name: a device without enough capacity
  slices: [{devices: [{name: nic, allowMultipleAllocations: true, capacity: {bandwidth: {value: 10G}}}]}]
  allocated: [{device: nic, shareID: x, consumedCapacity: {bandwidth: 5G}}]
  claims: [{requests: [{name: r, capacity: {requests: {bandwidth: 6G}}}]}]
  devices: null

- name: devices that must be attached first are the last choice
  slices:
  - devices:
    - {name: a, bindingConditions: [Attached], bindingFailureConditions: [Failed]}
    - {name: b}
    - {name: c}
  claims:
  - requests: [{name: r, count: 3}]
  devices: [[r=b, r=c, r=a]]
- name: at most 32 devices in one claim
  slices: [{devices: [{name: a}]}]
  claims: [{requests: [{name: r, count: 33}]}]
  devices: null
