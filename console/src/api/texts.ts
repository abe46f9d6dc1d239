/** Objects as YAML. The page converts no values: the gateway's module `editing` gets the texts. All functions throw ApiError. */

import { type ResourceType, pathOf } from "./discovery";
import { request } from "./session";

const PREFIX = "/console/text";

export interface ObjectText {
  text: string;
  /** The resourceVersion of the object. */
  version: string;
  /** What the user must know about a saved edit. */
  note?: string;
}

/** A field that the user and another client have changed, with both values as YAML. The text of a missing value is empty. */
export interface Conflict {
  field: string;
  edited: string;
  latest: string;
}

export const fetchText = (path: string): Promise<ObjectText> => request(`${PREFIX}${path}`);

interface Edit {
  original: string;
  edited: string;
  /** The conflicts in which the user's values win. */
  accepted: Conflict[];
}

/** Saves nothing if it returns conflicts. */
export function saveText(type: ResourceType, path: string, edit: Edit): Promise<ObjectText | { conflicts: Conflict[] }> {
  const body = JSON.stringify({ ...edit, hasStatus: type.subresources.includes("status") });
  return request(`${PREFIX}${path}`, { method: "PUT", body });
}

/** Returns the name of the new object. `item` is its index, if the text is a list. */
export async function createFromText(type: ResourceType, namespace: string, text: string, item?: number): Promise<string> {
  const path = `${PREFIX}${pathOf(type, namespace)}${item === undefined ? "" : `?item=${item}`}`;
  return (await request(path, { method: "POST", body: text, contentType: "application/yaml" })).name;
}
