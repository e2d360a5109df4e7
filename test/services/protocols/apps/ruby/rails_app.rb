# A Rails app in one file, with Dalli. Its argument is the protocol: Dalli 5 has only meta.
require 'net/http'
require 'rack/handler/webrick'
require 'rails'
require 'action_controller/railtie'

class Shop < Rails::Application
  config.root = ENV['SERVICES_DIR']
  config.eager_load = false
  config.logger = Logger.new($stderr)
  config.secret_key_base = ENV['COOKIE_SECRET']
  config.session_store :mem_cache_store, memcache_server: ENV['MEMCACHED'], protocol: ARGV[0].to_sym,
                                         namespace: "token=#{ENV['TOKEN']}@rack:session", expire_after: 1800
  routes.append { get '/:page', to: 'pages#show' }
end

class PagesController < ActionController::Base
  def show
    case params[:page]
    when 'visit' then session[:visited] = true
    when 'login' then reset_session; session[:user] = 'ada'
    when 'slow' then session[:slow] = true; Net::HTTP.get(URI(ENV['GATE_URL']))
    when 'logout' then reset_session
    end
    render plain: "user=#{session[:user]}"
  end
end

Rack::Handler::WEBrick.run(Shop.initialize!, Host: '127.0.0.1', Port: 0, AccessLog: []) do |server|
  warn "http://127.0.0.1:#{server[:Port]}"
end
