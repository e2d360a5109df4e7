/** Astro has one driver in a process. This one passes each call to the driver of the request's region (shops.mjs). */
const current = () => globalThis.driverOfRequest.getStore()

export default () => ({
  getItem: (...args) => current().getItem(...args),
  setItem: (...args) => current().setItem(...args),
  removeItem: (...args) => current().removeItem(...args),
})
