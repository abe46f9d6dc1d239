"""Traces: the steps of one request through all components, with their durations.

traceparent      the header that connects the spans of several programs
configuration    the file of --tracing-config-file
otlp             spans in OpenTelemetry's format
server_timing    the durations of the apiserver's steps, in a header of its response
object_steps     what a change of an object shows: the controller, scheduler or kubelet that has acted
timeline         puts the requests of a command and the changes that follow from them in order, for `kfs trace`
"""
