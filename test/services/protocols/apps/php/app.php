<?php
// An app with PHP's own sessions. The settings come from the command line, as they would from php.ini.
set_error_handler(fn ($level, $message) => throw new ErrorException($message));
session_start();
switch ($_SERVER['REQUEST_URI']) {
    case '/visit': $_SESSION['visited'] = true; break;
    case '/login': session_regenerate_id(true); $_SESSION['user'] = 'ada'; break;
    case '/login-with-same-id': $_SESSION['user'] = 'ada'; break;
    case '/slow': file_get_contents(getenv('GATE_URL')); $_SESSION['slow'] = true; break;
    case '/logout': $_SESSION = []; session_destroy(); break;
}
session_write_close();
echo 'user=', $_SESSION['user'] ?? '';
