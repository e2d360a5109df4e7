<?php
// A Laravel app in one file, with the session guard and the session driver `redis`.
require 'Illuminate/autoload.php';

use Illuminate\Auth\GenericUser;
use Illuminate\Foundation\Application;
use Illuminate\Foundation\Bootstrap\BootProviders;
use Illuminate\Foundation\Http\Kernel;
use Illuminate\Http\Request;
use Illuminate\Support\Facades\Auth;
use Illuminate\Support\Facades\Route;

class Users extends Illuminate\Auth\DatabaseUserProvider
{
    public function __construct() {}
    public function retrieveById($id) { return new GenericUser(['id' => $id, 'remember_token' => null]); }
}

class WebKernel extends Kernel
{
    protected $bootstrappers = [BootProviders::class];
    protected $middleware = [Illuminate\Session\Middleware\StartSession::class];
    protected function reportException(Throwable $error) { throw $error; }
}

$app = new Application(getenv('SERVICES_DIR'));
Illuminate\Support\Facades\Facade::setFacadeApplication($app);
$app->instance('config', new Illuminate\Config\Repository([
    'auth' => [
        'defaults' => ['guard' => 'web'],
        'guards' => ['web' => ['driver' => 'session', 'provider' => 'users']],
        'providers' => ['users' => ['driver' => 'users']],
    ],
    'cache' => ['default' => 'redis', 'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'sessions']]],
    'database' => ['redis' => ['client' => 'phpredis', 'sessions' => ['url' => getenv('REDIS_URL')]]],
    'session' => [
        'driver' => 'redis', 'connection' => 'sessions', 'lifetime' => 120, 'expire_on_close' => false,
        'lottery' => [0, 100], 'cookie' => 'laravel_session', 'path' => '/', 'domain' => null,
    ],
]));
foreach (['Auth', 'Cache', 'Cookie', 'Redis', 'Session'] as $part) $app->register("Illuminate\\$part\\{$part}ServiceProvider");

$app->booted(function () {
    Auth::provider('users', fn () => new Users());
    // The second visit fails unless the first has released its lock.
    Route::get('/visit', fn () => 'user=')->block(600, 1);
    Route::get('/{action}', function (Request $request, string $action) {
        if ($action === 'login') Auth::loginUsingId('ada');
        if ($action === 'slow') file_get_contents(getenv('GATE_URL'));
        if ($action === 'logout') {
            Auth::logout();
            $request->session()->invalidate();
        }
        return 'user=' . Auth::id();
    });
});
(new WebKernel($app, $app['router']))->handle(Request::capture())->send();
