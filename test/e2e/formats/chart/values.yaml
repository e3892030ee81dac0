image: ""
page: one
