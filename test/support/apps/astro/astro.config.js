export default {
  output: 'server',
  server: { port: Number(process.env.PORT ?? 3000) },
  session: { driver: { entrypoint: new URL('./session-driver.js', import.meta.url) } },
}
