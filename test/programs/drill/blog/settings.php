<?php
define('DB_HOST', 'db');
define('DB_PASSWORD', 'sesame');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
