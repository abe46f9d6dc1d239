"""StorageVersionMigrations rewrite the objects of a resource in its present storage version."""

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.registry import CONFIG_MAPS, CUSTOM_RESOURCE_DEFINITIONS, STORAGE_VERSION_MIGRATIONS
from k8sfromscratch.api.resource import Resource
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("storage-version-migrator-controller")
WIDGETS = Resource("example.com", "v1", "Widget", "widgets", True, "widget")


def make_definition(storage):
    versions = [
        {
            "name": name,
            "served": True,
            "storage": name == storage,
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        }
        for name in ("v1", "v2")
    ]
    names = {"plural": "widgets", "kind": "Widget"}
    return {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}


async def migrate(cluster, name, resource, group=""):
    spec = {"resource": {"resource": resource, **({"group": group} if group else {})}}
    await cluster.apply(STORAGE_VERSION_MIGRATIONS, name, spec, namespace=None)

    async def ended():
        migration = await cluster.get(STORAGE_VERSION_MIGRATIONS, name, None)
        has_ended = is_condition_true(migration, "Succeeded") or is_condition_true(migration, "Failed")
        return migration if has_ended and not is_condition_true(migration, "Running") else None

    return await cluster.until(ended, timeout_s=200)


def test_custom_resources_move_to_the_new_storage_version(play):
    async def story(cluster):
        await cluster.apply(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", make_definition("v1"), namespace=None)

        async def created():
            definition = await cluster.get(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", None)
            return is_condition_true(definition, "Established")

        await cluster.until(created)
        for name in ("a", "b"):
            await cluster.apply(WIDGETS, name, {"size": 1})
        before = {w["metadata"]["name"]: w["metadata"]["resourceVersion"] for w in await cluster.every(WIDGETS)}
        patch = {"spec": make_definition("v2")}
        await cluster.client.patch(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", patch)
        definition = await cluster.get(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", None)
        assert definition["status"]["storedVersions"] == ["v1", "v2"]

        migration = await migrate(cluster, "widgets", "widgets", "example.com")
        assert is_condition_true(migration, "Succeeded")
        definition = await cluster.get(CUSTOM_RESOURCE_DEFINITIONS, "widgets.example.com", None)
        assert definition["status"]["storedVersions"] == ["v2"]
        assert condition_of(definition, "StorageMigrating")["reason"] == "MigrationSucceeded"
        after = {w["metadata"]["name"]: w["metadata"]["resourceVersion"] for w in await cluster.every(WIDGETS)}
        assert all(after[name] != version for name, version in before.items()), "the objects were rewritten"

    play(story, nodes=0, options=CONTROLLERS)


def test_objects_in_the_present_form_do_not_change(play):
    async def story(cluster):
        await cluster.client.create(
            CONFIG_MAPS, {"metadata": {"name": "c", "namespace": "default"}, "data": {"a": "b"}}
        )
        before = await cluster.get(CONFIG_MAPS, "c")
        assert is_condition_true(await migrate(cluster, "first", "configmaps"), "Succeeded")
        assert await cluster.get(CONFIG_MAPS, "c") == before

    play(story, nodes=0, options=CONTROLLERS)


def test_a_migration_of_an_unknown_resource_fails(play):
    async def story(cluster):
        migration = await migrate(cluster, "none", "gadgets", "example.com")
        assert condition_of(migration, "Failed")["message"] == "resource not found"

    play(story, nodes=0, options=CONTROLLERS)
