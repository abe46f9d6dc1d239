"""The nightly tests of the shop: pytest --kfs-cluster staging.yaml"""

from base64 import b64decode, b64encode

SHOP = "http://shop.example/"


def list_nodes(endpoints):
    """Returns the node of each ready pod."""
    return [address["nodeName"] for subset in endpoints.get("subsets", []) for address in subset.get("addresses", [])]


def wait_for_two_pods(cluster, without=None):
    def has_two(endpoints):
        return len(list_nodes(endpoints)) == 2 and without not in list_nodes(endpoints)

    return list_nodes(cluster.wait_for("endpoints/web", has_two, namespace="shop", timeout_s=180))


def test_the_orders_need_the_password(kfs_cluster):
    password = b64decode(kfs_cluster.get("secret/shop", namespace="shop")["data"]["password"])
    login = {"Authorization": f"Basic {b64encode(b'admin:' + password).decode()}"}
    assert "No open orders" in kfs_cluster.call_ingress(f"{SHOP}admin/", headers=login, timeout_s=180).text
    kfs_cluster.call_ingress(f"{SHOP}admin/", status=401)


def test_the_shop_survives_a_power_cut(kfs_cluster, kfs_machines):
    kfs_cluster.call_ingress(SHOP, timeout_s=180)
    lost = next(node for node in wait_for_two_pods(kfs_cluster) if node in kfs_machines.workers)

    kfs_machines.cut_power(lost)

    assert "Welcome" in kfs_cluster.call_ingress(SHOP, timeout_s=180).text
    wait_for_two_pods(kfs_cluster, without=lost)
    assert "Welcome" in kfs_cluster.call_ingress(SHOP).text
