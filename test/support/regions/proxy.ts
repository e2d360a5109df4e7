/** The proxy of the nemesis, which tests use to cut and stall connections. */
export { type Address, openProxy, type Recorded, type TcpProxy } from '../../nemesis/src/proxy.js'
