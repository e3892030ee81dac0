/** Validation rules for environment variables, and for the ports that they can name. */
import { podLists } from '../../pod.ts';
import type { ContainerSpec, PortProtocol, ServiceSpec } from '../../spec.ts';
import { hasPlainBraces, usesStartFacts, variableTemplateProblem } from '../../task-template.ts';
import type { Problems } from '../schema.ts';

const valueOf = (entry: string): string => entry.slice(entry.indexOf('=') + 1);

/** Checks a container's own variables, and those from secrets and configs. */
export function checkVariables(spec: ContainerSpec, path: string, problems: Problems): void {
  for (const [index, entry] of spec.env.entries()) {
    if (entry === '' || entry.startsWith('='))
      problems.push(`${path}.env[${index}]: '${entry}' has no name; write NAME=value`);
    const problem = variableTemplateProblem(valueOf(entry));
    if (problem !== null && !hasPlainBraces(valueOf(entry)))
      problems.push(`${path}.env[${index}]: ${problem}`);
  }
  const sources = new Map<string, string>();
  for (const list of ['secrets', 'configs'] as const) {
    for (const [index, { name, file, variable, directory }] of spec[list].entries()) {
      if (variable !== true) continue;
      const at = `${path}.${list}[${index}]`;
      if (!/^[ -<>-~]+$/.test(file.name))
        problems.push(
          `${at}.file.name: invalid variable name '${file.name}': use printable ASCII without '='`,
        );
      if (directory !== undefined)
        problems.push(`${at}.directory: a variable is in no directory; omit one of them`);
      const earlier = sources.get(file.name);
      if (earlier !== undefined)
        problems.push(`${at}.file.name: '${earlier}' and '${name}' both set the variable ${file.name}`);
      sources.set(file.name, name);
    }
  }
}

/** Checks the dynamic ports, and that each `{{port}}` names a port of the service. */
export function checkNodePorts({ endpoint, task }: ServiceSpec, problems: Problems): void {
  const onHost = (target: number, protocol: PortProtocol): number =>
    endpoint.ports.filter(
      (port) => port.publishMode === 'host' && port.targetPort === target && port.protocol === protocol,
    ).length;
  for (const [index, { dynamic, publishMode, targetPort, protocol }] of endpoint.ports.entries()) {
    if (dynamic !== true) continue;
    const at = `endpoint.ports[${index}].dynamic`;
    if (publishMode !== 'host') problems.push(`${at}: only a port published in host mode can be dynamic`);
    else if (protocol === 'sctp') problems.push(`${at}: only TCP and UDP ports can be dynamic`);
    else if (onHost(targetPort, protocol) > 1)
      problems.push(`${at}: another port in host mode has the target ${targetPort}/${protocol}`);
  }
  const containers = podLists.flatMap((list) =>
    (task[list] ?? []).map(({ container }, index) => [`task.${list}[${index}]`, container] as const),
  );
  for (const [path, { env }] of [['task', task.container] as const, ...containers]) {
    for (const [index, entry] of env.entries()) {
      if (!valueOf(entry).includes('port')) continue;
      const problem = variableTemplateProblem(valueOf(entry), (...port) => onHost(...port) || undefined);
      if (problem !== null && usesStartFacts(valueOf(entry)))
        problems.push(`${path}.container.env[${index}]: ${problem}`);
    }
  }
}
