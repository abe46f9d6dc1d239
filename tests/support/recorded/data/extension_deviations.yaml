# The extensions about which our verdict differs from that of kube-apiserver 1.34.3, for
# tests/search/cluster/extensions_beside_upstream. A case is explained if it has all traits of one entry of `cases`.
- we: reject
  why: RSA keys below 2,048 bits, and ciphers with CBC and SHA-1, because they are unsafe
  cases: [["server: key RSA 1024"], ["CA: key RSA 1024"], ["TLS: CBC"]]
- we: reject
  why: >-
    A chain with an intermediate CA, if a certificate is for any purpose or has an unusual key usage. Give the server's
    certificate `serverAuth` and `digitalSignature`, and the CAs no purpose
  cases:
    - [intermediate, "server: for any purpose"]
    - [intermediate, "server: only commitment"]
    - [intermediate, "server: only signing"]
    - [intermediate, "CA: for any purpose"]
- we: reject
  why: A chain with an intermediate CA, if two CAs of the bundle have the same subject. Add key identifiers
  cases: [[intermediate, "bundle: a namesake first"]]
- we: reject
  why: A CA with name constraints and the server's subject. Give the server another subject
  cases: [[same subject, "CA: permits the name"], [same subject, "CA: excludes addresses"]]
- we: accept
  why: A root CA that may sign certificates, but lacks `basicConstraints`
  cases: [["CA: no constraints"]]
- we: accept
  why: A webhook's response with a wrong type in `status` or in `auditAnnotations`, or in empty `warnings`
  cases:
    - ['response.status = {"code": "200"}']
    - ['response.status = {"code": 403.5}']
    - ['response.status = "fine"']
    - ['response.status = []']
    - ['response.warnings = ""']
    - ['response.warnings = {}']
    - ['response.auditAnnotations = {"a": 1}']
    - ['response.auditAnnotations = []']
- we: accept
  why: An AdmissionReview of `v1beta1` with errors in the fields that this version does not use
  cases:
    - [v1beta1, 'kind = "Other"']
    - [v1beta1, 'apiVersion = "v1"']
    - [v1beta1, 'response.uid = 1']
    - [v1beta1, 'response.patch = "W10"']
- we: accept
  why: An issuer that also publishes keys of an unknown type, and a token whose `iat` is null
  cases: [[a key of an unknown type], [claims.iat = null]]
- we: change
  why: A conversion webhook's number 2.0 stays 2.0, and does not become 2
  cases: [[response.convertedObjects.0.size = 2.0]]
