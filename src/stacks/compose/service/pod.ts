/** Reads `x-init-containers` and `x-sidecars`: mappings from a container's name to service-style container keys. */
import type { PodContainer, RuntimeKind, TaskSpec } from '../../../model/spec.ts';
import type { Declared, LoadContext } from '../load-context.ts';
import { bool, checkKeys, mapping, optional } from '../yaml/reader.ts';
import { readContainer, warnOfProcessLimits } from './container.ts';
import { deploySection, readResources } from './deploy.ts';
import { readEngineSettings } from './engine.ts';
import { podContainerKeys, podKeys } from './keys.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';

/** The init containers and sidecars of a service, in file order. */
export function readPod(
  service: MappingNode,
  path: string,
  runtime: RuntimeKind,
  context: LoadContext,
  declared: Declared,
): Pick<TaskSpec, 'initContainers' | 'sidecars'> {
  const readList = (node: YamlNode, listPath: string): PodContainer[] | undefined => {
    const list = [...mapping(node, listPath).entries].map(([name, { value, mark }]) => {
      const at = `${listPath}.${name}`;
      const own = { ...mapping(value, at), mark };
      checkKeys(own, at, podContainerKeys, context.warnings);
      if (runtime === 'process') warnOfProcessLimits(own, at, context);
      const deploy = deploySection(own, at, context);
      const container = {
        ...readContainer(own, at, runtime, context, declared),
        ...readEngineSettings(own, deploy, at, context, declared),
      };
      const { limits } = readResources(own, deploy, at, context);
      const sidecar = optional(own, at, 'sidecar', bool) === true ? true : undefined;
      const mayExit = optional(own, at, 'may_exit', bool) || undefined;
      return { name, container, ...compact({ limits, sidecar, mayExit }) };
    });
    return list.length === 0 ? undefined : list;
  };
  return compact({
    initContainers: optional(service, path, podKeys.initContainers, readList),
    sidecars: optional(service, path, podKeys.sidecars, readList),
  });
}
