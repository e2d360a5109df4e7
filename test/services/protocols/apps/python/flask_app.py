"""A Flask app with Flask-Session and redis-py."""
from os import environ
from urllib.request import urlopen

from flask import Flask, session
from flask_session import Session
from redis import Redis

app = Flask(__name__)
app.config.update(SESSION_TYPE="redis", SESSION_REDIS=Redis.from_url(environ["REDIS_URL"]))
Session(app)


@app.get("/<action>")
def page(action):
    if action == "visit":
        session["visited"] = True
    elif action == "login":
        app.session_interface.regenerate(session)
        session["user"] = "ada"
    elif action == "slow":
        session["slow"] = urlopen(environ["GATE_URL"]).status
    elif action == "logout":
        session.clear()
    return "user=" + session.get("user", "")


app.run("127.0.0.1", 0)
