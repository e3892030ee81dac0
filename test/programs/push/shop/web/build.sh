mkdir -p /www/cgi-bin && cp /app/shop.sh /www/cgi-bin/shop && chmod +x /www/cgi-bin/shop
