<?php
// Shares the sessions of an Express app: the same cookie, the same key, and JSON.
[$id, $signature] = explode('.', substr($_COOKIE['connect_sid'] ?? '', 2)) + ['', ''];
$expected = rtrim(base64_encode(hash_hmac('sha256', $id, getenv('COOKIE_SECRET'), true)), '=');

$url = parse_url(getenv('REDIS_URL'));
$redis = new Redis();
$redis->connect($url['host'], $url['port']);
$redis->auth($url['pass']);

$session = hash_equals($expected, $signature) ? json_decode($redis->get("sess:$id")) : null;
if ($session && isset($_GET['add'])) {
    $session->cart->{$_GET['add']} = 1;
    $redis->setex("sess:$id", 1800, json_encode($session));
}
header('Content-Type: application/json');
echo json_encode($session?->cart);
