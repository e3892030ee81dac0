create database if not exists wordpress;
grant all on wordpress.* to wordpress identified by 'sesame';
