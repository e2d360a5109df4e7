export default { serverExternalPackages: ['sojourn', 'prom-client'], cacheComponents: true, partialPrefetching: true }
