# fails: alloy.access: unknown value "public"
alloy:
  access: public
