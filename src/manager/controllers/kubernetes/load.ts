/** Loads the translator at its first use, so that a cluster without Kubernetes objects does not pay for it. */
import type * as deployment from './deployment.ts';
import type * as files from './files/apply.ts';
import type * as write from './write.ts';

type Derivation = typeof deployment & typeof write & typeof files;

let loaded: Derivation | undefined;

export async function loadDerivation(): Promise<Derivation> {
  return (loaded ??= {
    ...(await import('./deployment.ts')),
    ...(await import('./write.ts')),
    ...(await import('./files/apply.ts')),
  });
}
