# Checks the signature of the app's cookie, reads the session, changes it, and logs the user out.
# Set URL, TOKEN and COOKIE_KEY, and run: python3 logout.py "$COOKIE"
# The app signs with the same key: cookie: { keys: [process.env.COOKIE_KEY] }.
# Replace __Host-sid if your cookie has another name, such as sid without HTTPS.

import base64, hmac, json, os, sys, urllib.error, urllib.request

def call(name, body):
    headers = {"Authorization": f"Bearer {os.environ['TOKEN']}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{os.environ['URL']}/calls/{name}", json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=10) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        sys.exit(f"{name}: {error.code} {error.read().decode()}")

def read_cookie(value):
    *fields, signature = value.split("!")
    signed = "\0".join(["sojourn cookie", "__Host-sid", *fields])
    mac = hmac.digest(os.environ["COOKIE_KEY"].encode(), signed.encode(), "sha256")
    expected = base64.urlsafe_b64encode(mac).rstrip(b"=")
    if len(fields) != 3 or not hmac.compare_digest(expected, signature.encode()):
        sys.exit("the cookie is not valid")
    return fields[0], fields[1] or None

session_id, after = read_cookie(sys.argv[1])
print(json.dumps(call("get", {"id": session_id, "options": {"after": after}})["data"]))
print(json.dumps(call("update", {"id": session_id, "patch": {"city": "Zürich"}})["data"]))
print(json.dumps(call("end", {"id": session_id})))
