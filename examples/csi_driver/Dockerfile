FROM python:3.11-slim-bookworm
RUN apt-get update && apt-get install --yes --no-install-recommends e2fsprogs mount util-linux && rm -r /var/lib/apt/lists
# The package is not published. Put its wheel next to this file: see docs/howto/testing/install.md.
COPY k8sfromscratch-*.whl /tmp/
RUN pip install --no-cache-dir "$(echo /tmp/*.whl)[node]"
COPY driver.py storage.py controller.py node.py /app/
ENTRYPOINT ["python", "/app/driver.py"]
