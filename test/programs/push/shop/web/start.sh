exec httpd -f -h /www
