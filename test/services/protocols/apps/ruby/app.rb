# A Rack app with redis-rack.
require 'net/http'
require 'rack'
require 'rack/handler/webrick'
require 'rack/session/redis'

app = lambda do |env|
  session = env['rack.session']
  case env['PATH_INFO']
  when '/visit' then session['visited'] = true
  when '/login' then session['user'] = 'ada'; session.options[:renew] = true
  when '/slow' then session['slow'] = true; Net::HTTP.get(URI(ENV['GATE_URL']))
  when '/logout' then session.destroy
  end
  [200, {}, ["user=#{session['user']}"]]
end

app = Rack::Session::Redis.new(app, redis_server: "#{ENV['REDIS_URL']}/0/rack:session", expire_after: 1800)
Rack::Handler::WEBrick.run(app, Host: '127.0.0.1', Port: 0, AccessLog: []) do |server|
  warn "http://127.0.0.1:#{server[:Port]}"
end
