/** Next.js calls this when the server starts. The region closes by itself after the last request. */
export const register = async () => {
  if (process.env.NEXT_RUNTIME === 'nodejs') await import('./metrics.js')
}
