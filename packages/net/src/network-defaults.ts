/**
 * The process-wide settings that decide whom a process trusts, and how it connects. An app can change them in its code,
 * so the flags and the environment of its start do not give them to a child process.
 */
import tls from 'node:tls'
import { loadHttp } from './http-module.js'

const PROXY_VARIABLE = /^(https?|no)_proxy$/i

/**
 * Returns the default certificate authorities. It is the same array until `tls.setDefaultCACertificates` is called.
 * @example child.send({ authorities: trustedAuthorities() })
 */
export const trustedAuthorities = (): readonly string[] => tls.getCACertificates('default')

/**
 * Makes these the default certificate authorities.
 * @example process.on('message', ({ authorities }) => trustAuthorities(authorities))
 */
export const trustAuthorities = (certificates: readonly string[]): void => {
  // With `--use-openssl-ca`, the list lacks the authorities of OpenSSL, and setting it would drop those.
  if (certificates.join() !== trustedAuthorities().join()) tls.setDefaultCACertificates(certificates)
}

/**
 * Returns the variables of the global HTTP proxy, as after `--use-env-proxy`. Empty if there is none.
 * @example child.send({ proxy: globalProxy() })
 */
export const globalProxy = (): NodeJS.ProcessEnv => {
  const agents = [loadHttp().globalAgent, process.getBuiltinModule('node:https').globalAgent]
  const variables = agents.flatMap((agent) => Object.entries<string>(Object(agent).options?.proxyEnv ?? {}))
  return Object.fromEntries(variables.filter(([name]) => PROXY_VARIABLE.test(name)))
}

/**
 * Sets the global HTTP proxy from the result of {@link globalProxy}.
 * @example process.on('message', ({ proxy }) => useGlobalProxy(proxy))
 */
export const useGlobalProxy = (variables: NodeJS.ProcessEnv): void => void loadHttp().setGlobalProxyFromEnv(variables)
