"""The files of a block volume that two pods of a node use."""

from pathlib import Path

from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiLayout, CsiVolume


def test_each_pod_of_a_block_volume_can_leave_first(tmp_path: Path) -> None:
    layout, volume = CsiLayout(tmp_path, "node-1"), CsiVolume("driver", "handle", "pv", is_block=True)
    for uid in ("first", "second"):
        layout.record_use(volume, uid)
        layout.target_path(volume, uid).touch()
    layout.forget_use(volume, "first")
    assert layout.is_used(volume)
    layout.forget_use(volume, "second")
    layout.forget_staging(volume)
    assert list(tmp_path.glob("plugins/**/pv")) == []
