# fails: preset: unknown value "group"; set it to cluster or omit it
preset: group
