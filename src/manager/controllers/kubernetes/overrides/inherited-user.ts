/**
 * A manifest with a pod's `runAsUser` asks for that user in each container. An edit that gives one container
 * another user therefore counts as part of that manifest, whose next apply removes it (ADR 150).
 */
import { withValue } from '../../../../kubernetes/schema/json.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  valueAt,
} from '../../../../model/kubernetes/document.ts';

interface UserEdit {
  readonly list: readonly string[];
  readonly container: unknown;
  readonly key: string;
  readonly value: unknown;
}

function podPath(kind: string): string[] {
  if (kind === 'Pod') return ['spec'];
  return [...(kind === 'CronJob' ? ['spec', 'jobTemplate'] : []), 'spec', 'template', 'spec'];
}

export const podUserPath = (kind: string): string[] => [...podPath(kind), 'securityContext', 'runAsUser'];

/** The users and groups that containers have got. */
export function userEdits(stored: KubernetesDocument, edited: KubernetesDocument): UserEdit[] {
  return ['containers', 'initContainers'].flatMap((name) => {
    const list = [...podPath(stored.kind), name];
    return listAt(edited, ...list).flatMap((is) => {
      const container = valueAt(is, 'name');
      const was = listAt(stored, ...list).find((one) => valueAt(one, 'name') === container);
      return ['runAsUser', 'runAsGroup'].flatMap((key) => {
        const [old, value] = [was, is].map((one) => valueAt(one, 'securityContext', key));
        return value === undefined || value === old ? [] : { list, container, key, value };
      });
    });
  });
}

export function withUsers(document: Members, edits: readonly UserEdit[]): Members {
  return edits.reduce((result, { list, container, key, value }) => {
    const all = listAt(result, ...list);
    const at = all.findIndex((one) => valueAt(one, 'name') === container);
    if (at < 0) return result;
    return withValue(
      result,
      list,
      all.with(at, withValue(all[at] as object, ['securityContext', key], value)),
    );
  }, document);
}
