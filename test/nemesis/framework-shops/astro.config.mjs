/** Builds the Astro shop as a request handler. Its browsers send no `Origin`. */
import node from '@astrojs/node'

export default {
  output: 'server',
  adapter: node({ mode: 'middleware' }),
  security: { checkOrigin: false },
  session: { driver: { entrypoint: new URL('./session-driver.mjs', import.meta.url) } },
}
