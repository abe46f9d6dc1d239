"""Code that all requests share: attributes, content negotiation, responses, time limits.

The apiserver encodes lists and initial events in pieces of about 1 MiB, only as fast as the client reads them. Such a
response counts with two pieces, and with 64 bytes for each object. Objects that change meanwhile count too, up to 16
MiB in total. Beyond that, the apiserver reads their old states from etcd. If etcd has compacted them, a list breaks
off, and a watch ends with 410. A tenant that rewrites that much can thus make a slow client repeat a list of all
namespaces.

The apiserver's caches grow with the stored objects, and no budget counts them. They have each object as JSON, and can
have it in protobuf and in the versions of a conversion webhook. One list adds the protobuf of at most 12 MiB of
objects, so the first lists of more objects need more processor time.
"""
