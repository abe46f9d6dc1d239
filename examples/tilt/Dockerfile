FROM busybox
COPY index.html /var/www/
CMD ["httpd", "-f", "-p", "8000", "-h", "/var/www"]
