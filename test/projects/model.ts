/** A project as `docker-compose config --format json` prints it. The comparison never uses swarmd's reading of it. */

export interface ServiceModel {
  readonly image?: string;
  readonly build?: {
    readonly context: string;
    readonly dockerfile?: string;
    readonly target?: string;
    readonly args?: Readonly<Record<string, string>>;
  };
  readonly entrypoint?: readonly string[] | null;
  readonly healthcheck?: { readonly test?: readonly string[] };
  readonly environment?: Readonly<Record<string, string | null>>;
  readonly env_file?: readonly { readonly path: string }[];
  readonly user?: string;
  readonly hostname?: string;
  readonly container_name?: string;
  readonly depends_on?: Readonly<Record<string, { readonly condition: string }>>;
  readonly links?: readonly string[];
  readonly network_mode?: string;
  readonly networks?: Readonly<
    Record<string, { readonly aliases?: readonly string[]; readonly ipv4_address?: string } | null>
  >;
  readonly ports?: readonly {
    readonly target: number;
    readonly published?: string;
    readonly protocol: string;
  }[];
  readonly volumes?: readonly {
    readonly type: string;
    readonly source?: string;
    readonly target: string;
  }[];
  readonly tmpfs?: readonly string[];
  readonly secrets?: readonly { readonly source: string; readonly target?: string }[];
  readonly configs?: readonly { readonly source: string; readonly target?: string }[];
  readonly security_opt?: readonly string[];
  readonly logging?: { readonly driver?: string };
  readonly deploy?: { readonly resources?: { readonly reservations?: { readonly devices?: unknown } } };
}

interface Resource {
  readonly name?: string;
  readonly file?: string;
  readonly driver?: string;
  readonly driver_opts?: object;
}

export interface ProjectModel {
  readonly name: string;
  readonly services: Readonly<Record<string, ServiceModel>>;
  readonly volumes?: Readonly<Record<string, Resource>>;
  readonly secrets?: Readonly<Record<string, Resource>>;
  readonly configs?: Readonly<Record<string, Resource>>;
}

/** The services whose end another one waits for. */
export function oneShotsOf({ services }: ProjectModel): string[] {
  return Object.values(services)
    .flatMap((service) => Object.entries(service.depends_on ?? {}))
    .filter(([, { condition }]) => condition === 'service_completed_successfully')
    .map(([name]) => name);
}
