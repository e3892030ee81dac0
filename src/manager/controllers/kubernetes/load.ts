/** Loads the translator at its first use, so that a cluster without Kubernetes objects does not pay for it. */
import type * as budgets from './views/budgets.ts';
import type * as exported from './views/exported.ts';
import { valueAt } from '../../../model/kubernetes/document.ts';
import type { StackManifests } from '../../../model/stack/manifests.ts';
import type * as claims from './claims/upkeep.ts';
import type * as deployment from './deployment.ts';
import type * as files from './files/apply.ts';
import type * as reflect from './overrides/reflect.ts';
import type * as write from './write.ts';

type Derivation = typeof deployment & typeof write & typeof files & typeof claims & typeof reflect;

let loaded: Derivation | undefined;

export async function loadDerivation(): Promise<Derivation> {
  return (loaded ??= {
    ...(await import('./deployment.ts')),
    ...(await import('./write.ts')),
    ...(await import('./claims/upkeep.ts')),
    ...(await import('./files/apply.ts')),
    ...(await import('./overrides/reflect.ts')),
  });
}

let loadedBudgets: typeof budgets | undefined;

export async function loadBudgets(): Promise<typeof budgets> {
  return (loadedBudgets ??= await import('./views/budgets.ts'));
}

function isExport(document: unknown): boolean {
  const items = valueAt(document, 'items');
  return Array.isArray(items) ? items.some(isExport) : valueAt(document, 'metadata', 'uid') !== undefined;
}

/** Only files with the output of `kubectl get` need the schemas of the API. */
export async function loadExports({ documents }: StackManifests): Promise<typeof exported | undefined> {
  if (!documents.some(({ document }) => isExport(document))) return undefined;
  return await import('./views/exported.ts');
}
