"""Creates the message classes of a file in `proto/`, from the descriptor that `hatch_build.py` has compiled.

The modules that protoc generates would register their names for the whole process. They would collide with the user's
own clients for etcd, CSI or health checks in a process with an embedded cluster. So each file has its own pool.
"""

from types import SimpleNamespace

from google.protobuf import descriptor_pool, message_factory

from k8sfromscratch.api.data.descriptors import DESCRIPTORS


def load_proto(name: str) -> SimpleNamespace:
    """Returns the message classes, the enums and the enums' values of `proto/NAME.proto`."""
    file = descriptor_pool.DescriptorPool().AddSerializedFile(DESCRIPTORS[name])
    classes = {each.name: message_factory.GetMessageClass(each) for each in file.message_types_by_name.values()}
    found = SimpleNamespace(**classes)
    for enum in file.enum_types_by_name.values():
        values = {value.name: value.number for value in enum.values}
        vars(found).update(values | {enum.name: SimpleNamespace(**values)})
    return found
