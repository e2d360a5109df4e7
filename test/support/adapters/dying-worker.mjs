/** Preloaded into an app. If the file `doomed` exists, the next process that refreshes a token dies before its request. */
import { unlinkSync } from 'node:fs'

const { fetch } = globalThis

const isDoomed = () => {
  try {
    unlinkSync('doomed')
    return true
  } catch {
    return false
  }
}

globalThis.fetch = (url, options) => {
  if (String(options?.body).includes('grant_type=refresh_token') && isDoomed()) process.kill(process.pid, 'SIGKILL')
  return fetch(url, options)
}
