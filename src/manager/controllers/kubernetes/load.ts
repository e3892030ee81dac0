/** Loads the translator at its first use, so that a cluster without Kubernetes objects does not pay for it. */
type Derivation = typeof import('./deployment.ts') & typeof import('./write.ts');

let loaded: Derivation | undefined;

export async function loadDerivation(): Promise<Derivation> {
  return (loaded ??= { ...(await import('./deployment.ts')), ...(await import('./write.ts')) });
}
