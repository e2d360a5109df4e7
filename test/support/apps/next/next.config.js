export default { serverExternalPackages: ['sojourn'] }
