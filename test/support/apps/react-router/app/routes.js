export default [
  { index: true, id: 'home', file: 'any.js' },
  { path: '*', file: 'any.js' },
]
