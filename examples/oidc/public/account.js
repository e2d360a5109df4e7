/** Runs in the page of a user. Its socket closes at a logout, also one at the provider or on another device. */
const [status, button, answers] = ['[role=status]', '#requests', 'pre'].map((name) => document.querySelector(name))

// A reload would cancel a navigation that has begun, such as that of this page's own logout.
let isLeaving = false
addEventListener('beforeunload', () => {
  isLeaving = true
})

const connect = () => {
  const socket = new WebSocket(location.origin.replace('http', 'ws'))
  socket.onmessage = ({ data }) => status.replaceChildren(data)
  socket.onclose = ({ code }) => {
    status.replaceChildren('Not connected')
    if (code === 4401 && !isLeaving) location.reload()
    else if (code !== 4403) setTimeout(connect, 1000)
  }
}
connect()

button.onclick = async () => {
  // Browsers send requests for the same address one after the other.
  const requests = Array.from({ length: 20 }, async (_, n) => (await fetch(`/api/profile?${n}`)).text())
  const results = await Promise.allSettled(requests)
  answers.replaceChildren(results.map(({ value, reason }) => value ?? reason).join('\n'))
}
