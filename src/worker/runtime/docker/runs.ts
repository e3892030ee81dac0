/**
 * The runs of a container that restarts in place (ADR 119). Each is a copy of the one before, so a restart needs neither
 * the task's secrets nor a manager. The last run but one is kept for its log.
 */
import type Dockerode from 'dockerode';
import { FIRST_RUN } from '../../core/pod-restarts.ts';
import type { RunHistory } from '../../types.ts';

/** The container's {@link RunHistory} as JSON. */
export const RUN_LABEL = 'swarmd.run';
/** On a container that was created for a change of its image: that image, as the spec names it. */
export const IMAGE_LABEL = 'swarmd.run-image';

type Labels = Readonly<Record<string, string>> | null | undefined;

/** An image can carry the label too, but not into a container that restarts. */
export function historyOf(labels: Labels): RunHistory {
  try {
    const history = JSON.parse(labels?.[RUN_LABEL] ?? 'null') as RunHistory | null;
    return Number.isInteger(history?.restarts) ? (history as RunHistory) : FIRST_RUN;
  } catch {
    return FIRST_RUN;
  }
}

/** The name and the options of the container for the next run. */
export function nextRun(
  { Name, Config, HostConfig }: Dockerode.ContainerInspectInfo,
  image: string,
  history: RunHistory,
): { readonly name: string; readonly body: Dockerode.ContainerCreateOptions } {
  const first = history.restarts === 1 ? Name.slice(1) : Name.slice(1).replace(/\.\d+$/, '');
  // The engine has added these from the pause container and the image, but refuses them in a request.
  const { Hostname: _name, Domainname: _domain, ExposedPorts: _ports, ...config } = Config;
  const body = {
    ...config,
    Image: image,
    // An empty one would be replaced by the image's.
    Entrypoint: Config.Entrypoint?.length ? Config.Entrypoint : [''],
    Labels: { ...Config.Labels, [RUN_LABEL]: JSON.stringify(history) },
    HostConfig,
  };
  return { name: `${first}.${history.restarts}`, body: body as Dockerode.ContainerCreateOptions };
}
