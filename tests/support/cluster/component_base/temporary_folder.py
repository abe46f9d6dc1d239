"""Helpers that several tests share. Subject: component base, temporary folder."""

SCRIPT = """
from k8sfromscratch.component_base.temporary_folder import temporary_folder
with temporary_folder() as folder:
    (folder / "kubeconfig").write_text("secret")
    print(folder, flush=True)
    input()
"""
