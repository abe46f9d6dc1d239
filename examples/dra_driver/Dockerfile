FROM python:3.11-slim-bookworm
# The package is not published. Put its wheel next to this file: see docs/howto/testing/install.md.
COPY k8sfromscratch-*.whl /tmp/
RUN pip install --no-cache-dir "$(echo /tmp/*.whl)[node]"
COPY driver.py /app/
ENTRYPOINT ["python", "/app/driver.py"]
