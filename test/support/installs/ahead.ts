/**
 * A script that installs what the tests of CI would otherwise wait for. `.ci/run` starts it in the background before
 * `npm ci`, so it and its imports use no packages, and name each other with `.ts`.
 */
import { buildPreviousRelease, hasPreviousRelease } from '../processes/previous-release.ts'
import { appDependencies, CI_APPS, CI_LIBRARIES, install, installBesideSojourn } from './frameworks.ts'

if (await hasPreviousRelease()) await buildPreviousRelease()
for (const [name, versions] of Object.entries(CI_APPS))
  await installBesideSojourn(name, appDependencies(`test/support/apps/${name}`, versions))
for (const [name, versions] of Object.entries(CI_LIBRARIES)) await install(name, versions)
